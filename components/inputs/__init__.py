"""What a run of the program is given: its arguments, its project's folder and the validated plan."""
