"""Keep the credentials of the providers in the state current."""
