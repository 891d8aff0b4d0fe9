"""Write the files of a release into a project, and plan and apply the update to another release."""
