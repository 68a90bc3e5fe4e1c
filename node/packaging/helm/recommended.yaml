# The defaults suit a cluster behind a Service. This file remains for commands that name it.
{}
