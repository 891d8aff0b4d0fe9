"""The model of the Pulumi state, for the program and the commands. No other code reads the entries of a state.

The same format appears in ``pulumi stack export`` and in the state that Pulumi passes to a state migration.
"""

from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import SIGNATURE_KEY, Resource, StateResource, is_secret, reveal, urn_name, urn_type
