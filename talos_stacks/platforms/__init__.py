"""All that the product knows about Proxmox VE, OpenStack and Scaleway, apart from their resources and stack keys."""
