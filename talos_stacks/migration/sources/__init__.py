"""Read the projects and states of other tools that manage Talos: OpenTofu, Pulumi, talhelper and topf."""
