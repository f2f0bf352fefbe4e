// Runs a program that may take long. Imports only built-in modules, because it also installs the others.
import { spawn } from "node:child_process";
import { constants } from "node:os";

const TERMINAL_EVERY_MS = 1000;
/** For logs, where each notice is a line. */
const LOG_EVERY_MS = 10_000;
/** Nothing of an interrupted step is used again, so it needs no time to tidy up. */
const STOP_GRACE_MS = 500;

/**
 * Prints `title` and the seconds that have passed. Ctrl-C ends the program with all processes that it has
 * started, and then this one.
 *
 * @param options As for `spawn`. Standard output must not be inherited: it belongs to the command that
 *   follows.
 * @returns The exit code, and the output if `stdio` has pipes.
 */
export async function runStep(title, command, args, options) {
  let interruptedBy;
  const stopNotices = showProgress(title);
  const interrupt = (signal) => {
    signalGroup(child.pid, interruptedBy === undefined ? "SIGTERM" : "SIGKILL");
    interruptedBy ??= signal;
    stopNotices();
    setTimeout(() => signalGroup(child.pid, "SIGKILL"), STOP_GRACE_MS).unref();
  };
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"];
  // Before the program starts: it would outlive a signal that comes in between.
  for (const signal of signals) process.on(signal, interrupt);
  // A process group of its own can be ended as a whole. npm, for example, leaves scripts of packages behind.
  const child = spawn(command, args, { ...options, detached: true });
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream?.setEncoding("utf8").on("data", (text) => (output += text));
  const { code, error } = await new Promise((resolve) => {
    child.once("error", (error) => resolve({ error }));
    child.once("close", (code) => resolve({ code }));
  });
  stopNotices();
  for (const signal of signals) process.off(signal, interrupt);
  if (interruptedBy !== undefined) {
    signalGroup(child.pid, "SIGKILL"); // what didn't end with its parent
    console.error("Interrupted. The next start does this step again.");
    process.exit(128 + constants.signals[interruptedBy]);
  }
  return { code: code ?? 1, output, error };
}

function signalGroup(pid, signal) {
  try {
    if (pid !== undefined) process.kill(-pid, signal);
  } catch {
    // All of them have ended.
  }
}

/** @returns A function that ends the notices. */
function showProgress(title) {
  const startedAt = performance.now();
  const seconds = () => `${Math.round((performance.now() - startedAt) / 1000)} s`;
  if (!process.stderr.isTTY) {
    console.error(`${title} ...`);
    const timer = setInterval(() => console.error(`${title}: ${seconds()}`), LOG_EVERY_MS);
    return () => clearInterval(timer);
  }
  const show = () => process.stderr.write(`\r${title}: ${seconds()}`);
  show();
  const timer = setInterval(show, TERMINAL_EVERY_MS);
  let isShown = true;
  return () => {
    clearInterval(timer);
    if (isShown) process.stderr.write("\n");
    isShown = false;
  };
}
