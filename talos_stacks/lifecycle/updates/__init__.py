"""Find out what an update has to do, and what an unfinished one has left."""
