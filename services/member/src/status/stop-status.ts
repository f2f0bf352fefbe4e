const STOP_SIGNALS = ["SIGTERM", "SIGINT"] as const;

/**
 * Lets this process die of the signal that stops it, once it has stopped in order, as etcd does. A shell then sees 143 after SIGTERM and 130
 * after SIGINT, and systemd a clean end. A process with id 1, as in a container, can't kill itself, and exits with 0.
 */
export function dieOfStopSignal(): void {
  let received: NodeJS.Signals | undefined;
  for (const signal of STOP_SIGNALS) process.once(signal, () => (received ??= signal));
  process.once("exit", (code) => {
    if (received === undefined || (code !== 0 && code <= 128)) return;
    process.removeAllListeners(received); // without a listener, the signal kills
    process.kill(process.pid, received);
  });
}
