module github.com/siderolabs/crypto

go 1.27

require talos-stacks.test/older-crypto v0.6.5
