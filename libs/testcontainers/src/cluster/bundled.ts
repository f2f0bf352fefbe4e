// What this package uses of the private packages of the workspace. The build bundles their code into the output of this file.
export { brokerConfig } from "@quorate/broker";
export { findNatsServer, findProgram, HeldPorts, pathFolders, SupervisedProcess } from "@quorate/programs";
