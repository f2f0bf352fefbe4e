import { runRaftNode } from "./run-raft-node";

runRaftNode();
