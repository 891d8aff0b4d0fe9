"""The subset of the Talos API's protobuf definitions that this project uses, and the code generator for them."""
