"""The operations of the sweep, by the way in which a user starts them."""
