"""Let a program's transforms and transformations change our resources, but not the options on which safety rests."""
