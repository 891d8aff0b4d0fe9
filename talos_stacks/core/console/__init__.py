"""How the commands start, stop and print: errors, help, line breaks and hints."""
