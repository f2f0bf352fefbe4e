import { messageOf, type Clock } from "@quorate/base";

/** A new leader or a new connection takes less time. */
const SILENT_MS = 10_000;
/** By clock, so that the thousands of watches of one process give one warning for each reason. */
const lastWarnings = new WeakMap<Clock, { readonly at: number; readonly messages: Set<string> }>();

/** Warns the process if something that is tried again without end has failed for a while. Otherwise nobody would learn why it waits. */
export class OutageWarning {
  #failsSince: number | undefined;
  #hasWarned = false;

  /** @param what The subject of the warning, such as "An informer". */
  constructor(
    private readonly what: string,
    private readonly clock: Clock,
  ) {}

  failed(error: unknown): void {
    const now = this.clock.now();
    this.#failsSince ??= now;
    if (this.#hasWarned || now - this.#failsSince < SILENT_MS) return;
    this.#hasWarned = true;
    const message = `${this.what} has not been served for ${SILENT_MS / 1000} s, and goes on trying: ${messageOf(error)}`;
    let last = lastWarnings.get(this.clock);
    if (last === undefined || now - last.at >= SILENT_MS)
      lastWarnings.set(this.clock, (last = { at: now, messages: new Set() }));
    if (last.messages.has(message)) return;
    last.messages.add(message);
    process.emitWarning(message, { code: "QUORATE_NOT_SERVED" });
  }

  succeeded(): void {
    this.#failsSince = undefined;
    this.#hasWarned = false;
  }
}
