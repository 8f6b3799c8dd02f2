package main

const long = `dfs shows the state of a dfs cluster, works with its files, and changes its nodes, quotas, policies
and access.

It asks the nodes of --addr one after the other until one answers; any node will do. Most commands
that show something answer without a majority, too, and say so.

Global options can also be set in the environment (DFS_ADDR for --addr) or in a YAML file named with
--config ("addr: 10.0.0.1"). Flags override the environment, and the environment overrides the file.
Without any of them, dfs uses /etc/dfs/dfs.yaml, or else the node or the mounts of this machine.
Durations have a unit, from 500ms to 7d and 2w. Booleans are yes, no, on, off, true or false.

To let the shell complete commands, flags, nodes, snapshots and accounts, run the line below. It
works with zsh, fish and powershell, too. "dfs completion SHELL --help" explains the permanent set-up.

    source <(dfs completion bash)

Commands that show or make something take --json. The exit code is 0 after a success, 1 after a
failure or if a check has found problems, and 2 for wrong usage.`

const examples = `  # is the cluster healthy, and if not, what is there to do?
  dfs status
  dfs doctor

  # ask other nodes
  dfs status --addr 10.0.0.1,10.0.0.2

  # remove a node that will not come back
  dfs node remove n3

  # copy a file into the cluster without a mount
  dfs cp report.pdf dfs:/docs/

  # copy all files to a local disk, as they are now
  dfs backup /backups/dfs

  # limit the size of a directory
  dfs quota set /projects/a --bytes 10GiB`
