"""The order and the health gates of a rollout, without Pulumi, so that commands and the provider can use them too."""
