import { messageOf, type Clock } from "@quorate/base";

/** How long failures must last before a warning. A leader election or a reconnect takes less time. */
const WARN_AFTER_MS = 10_000;
/**
 * The warnings that were emitted recently, and when the first of them was emitted. They are not emitted
 * again, so that thousands of watches give only one warning for each reason. Clients that share a clock share
 * an entry.
 */
const lastWarnings = new WeakMap<Clock, { readonly at: number; readonly messages: Set<string> }>();

/**
 * Emits a process warning when an operation that retries forever has been failing for a while. Otherwise the
 * user would never learn why the operation hangs.
 */
export class OutageWarning {
  #failingSince: number | undefined;
  #hasWarned = false;

  /** @param operationName The subject of the warning, such as "An informer". */
  constructor(
    private readonly operationName: string,
    private readonly clock: Clock,
  ) {}

  failed(error: unknown): void {
    const now = this.clock.now();
    this.#failingSince ??= now;
    if (this.#hasWarned || now - this.#failingSince < WARN_AFTER_MS) return;
    this.#hasWarned = true;
    const message = `${this.operationName} has not been served for ${WARN_AFTER_MS / 1000} s, and goes on trying: ${messageOf(error)}`;
    let recentWarnings = lastWarnings.get(this.clock);
    if (recentWarnings === undefined || now - recentWarnings.at >= WARN_AFTER_MS)
      lastWarnings.set(this.clock, (recentWarnings = { at: now, messages: new Set() }));
    if (recentWarnings.messages.has(message)) return;
    recentWarnings.messages.add(message);
    process.emitWarning(message, { code: "QUORATE_NOT_SERVED" });
  }

  succeeded(): void {
    this.#failingSince = undefined;
    this.#hasWarned = false;
  }
}
