import { printable, asError, isDiskFull } from "@quorate/base";
import { QuorateError, ClaimLostError } from "@quorate/client";
import type { Command } from "commander";
import { invokedName, nameProcess, toQuorateArgs } from "./invoked-name";
import { CommandError, RelayedError } from "./terminal/command-error";
import { normalizeEtcdctlArgs } from "./endpoints/etcdctl-args";
import type { ConnectionFlags } from "./connection/cluster-address";
import { adviceOn, needsDiagnosis } from "./connection/error-advice";
import { diagnoseTimeout } from "./connection/diagnose-timeout";
import { explainError, describeFileError } from "@quorate/options";
import { QUORATE_BUILD } from "@quorate/telemetry";
import { signalExitCode } from "./terminal/interruption";
import { originalArgs } from "./terminal/arg-bytes";

const FORCED_EXIT_DELAY_MS = 500;

/** The subcommand that is being run. Error messages and exit codes depend on it. */
let runningCommand: Command | undefined;

type ProgramMaker = () => Command;

/**
 * The behaviour that differs between `quorate`, `etcdctl` and `etcdutl`. The name under which the program was
 * invoked decides which conventions apply.
 */
interface CliConventions {
  /** Rearranges the arguments into the order that the commands need. */
  readonly normalizeArgs: (args: readonly string[]) => readonly string[];
  readonly exitCodeForError: (error: Error, command: Command | undefined) => number;
  /** Whether the message for a cluster error begins with its gRPC status, such as NOT_FOUND. */
  readonly printsStatusCode: boolean;
  /** What the command `version` prints. Default: the same as `--version`. */
  readonly versionText?: string;
}

const QUORATE_CONVENTIONS: CliConventions = {
  normalizeArgs: (args) => normalizeEtcdctlArgs(toQuorateArgs(args, invokedName())),
  exitCodeForError: (error) => (error instanceof CommandError ? error.exitCode : 1),
  printsStatusCode: true,
  // `quorate version` prints the name of the exact build. `--version` prints only the version number, because
  // scripts compare it.
  versionText: QUORATE_BUILD,
};

/** Runs the command line of this process, and reports its failure. */
export function runProgram(
  makeProgram: ProgramMaker,
  conventions: CliConventions = QUORATE_CONVENTIONS,
): void {
  process.stdout.on("error", exitOnOutputError);
  void parseAndRun(makeProgram, conventions)
    .catch((error: unknown) => reportFailure(error, conventions))
    .then(scheduleForcedExit);
}

/**
 * If the command has set an exit code, forces the process to exit after a short delay. Otherwise an open
 * connection to a hanging member could keep the process alive.
 */
function scheduleForcedExit(): void {
  if (process.exitCode === undefined) return;
  const flushAndExit = (): void =>
    void process.stdout.write("", () => process.stderr.write("", () => process.exit()));
  setTimeout(flushAndExit, FORCED_EXIT_DELAY_MS).unref();
}

async function parseAndRun(
  makeProgram: ProgramMaker,
  { normalizeArgs, versionText }: CliConventions,
): Promise<void> {
  const args = normalizeArgs(originalArgs());
  // Overwrite the process title if it may show a password, because other users of the machine can see the
  // arguments of every process.
  if (args.some(mayHoldPassword)) {
    process.title = `${invokedName()} ${args[0] ?? ""}`;
    nameProcess();
  }
  const program = makeProgram();
  if (args[0] === "version") return console.log(versionText ?? program.version());
  program.hook("preAction", (_program, command) => {
    runningCommand = command;
  });
  await program.parseAsync(args, { from: "user" });
}

function mayHoldPassword(arg: string): boolean {
  return arg === "user" || /^--(?:dest-)?(?:user|password|new-user-password)\b/.test(arg);
}

/**
 * Exits when a write to standard output fails. When a reader such as `| head` has exited, other programs die
 * quietly from SIGPIPE, but Node would print a stack trace.
 */
function exitOnOutputError(error: NodeJS.ErrnoException): void {
  const isHandledByCommand = process.stdout.listenerCount("error") > 1;
  if (isHandledByCommand) return;
  if (error.code === "EPIPE") process.exit(signalExitCode("SIGPIPE"));
  console.error(`Error: Cannot write the output: ${describeFileError(error)}.`);
  process.exit(1);
}

export async function reportFailure(
  thrown: unknown,
  { exitCodeForError, printsStatusCode }: CliConventions = QUORATE_CONVENTIONS,
): Promise<void> {
  const error = asError(thrown);
  console.error(await formatError(error, printsStatusCode));
  process.exitCode = exitCodeForError(error, runningCommand);
}

async function formatError(error: Error, printsStatusCode: boolean): Promise<string> {
  if (error instanceof QuorateError) {
    const unknownOutcomeHint = error.outcome === "unknown" ? " (it may have happened all the same)" : "";
    const text = `Error: ${printsStatusCode ? `${error.code}: ` : ""}${printable(error.message)}${unknownOutcomeHint}`;
    const flags = runningCommand?.opts<ConnectionFlags>() ?? {};
    const advice = needsDiagnosis(error)
      ? await diagnoseTimeout(flags).catch(() => undefined)
      : adviceOn(error);
    return advice === undefined ? text : `${text}\n${printable(advice)}`;
  }
  if (error instanceof ClaimLostError) return `Error: ${printable(error.message)}`;
  if (error instanceof CommandError) {
    if (!(error instanceof RelayedError)) return `Error: ${error.message}`;
    return [`Error: ${error.message}`, adviceOn(error) ?? []].flat().join("\n");
  }
  const { code, syscall, path } = error as NodeJS.ErrnoException;
  if (code === "EPIPE") return "Error: Cannot write everything, because the reader has closed the pipe.";
  if (syscall !== undefined && path !== undefined)
    return printable(`Error: Cannot use ${path}: ${describeFileError(error, path)}.`);
  if (syscall !== undefined || isDiskFull(error)) return printable(`Error: ${explainError(error)}`);
  // The stack helps to find the cause of an unexpected error.
  const { message, stack = "" } = error;
  const text = stack.includes(message) ? stack : `Error: ${message}${/\n {4}at .*/s.exec(stack)?.[0] ?? ""}`;
  return text
    .split(/\n(?= {4}at )/)
    .map(printable)
    .join("\n");
}
