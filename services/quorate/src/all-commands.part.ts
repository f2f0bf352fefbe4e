import type { EtcdTool } from "./invoked-name";
import { toolExitCode } from "./etcd-tools/tool-failures";
import { toolProgram } from "./etcd-tools/tool-programs";
import { normalizeToolArgs } from "./etcd-tools/tool-args";
import { quorateProgram } from "./program";
import { runProgram } from "./run-program";

export { etcdVersionText } from "./etcd-version";

export function runCommandLine(): void {
  runProgram(() => quorateProgram({ listsServiceFlags: process.argv[2] === "complete" }));
}

export function runEtcdTool(name: EtcdTool): void {
  const program = toolProgram(name, process.argv.slice(2));
  runProgram(() => program, {
    normalizeArgs: (args) => normalizeToolArgs(args, program),
    exitCodeForError: toolExitCode,
    printsStatusCode: false,
  });
}
