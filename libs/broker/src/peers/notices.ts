import type { Logger } from "@quorate/service";

/** Logs a problem once, until it changes or ends. Brokers try to connect every second. */
export class Notices {
  readonly #known = new Map<string, string>();

  constructor(private readonly logger: Pick<Logger, "warn">) {}

  /** @param subject The file or URL that has the problem. */
  warn(message: string, subject: string, error: unknown): void {
    const reason = (error as Error).message;
    if (this.#known.get(subject) === reason) return;
    this.#known.set(subject, reason);
    this.logger.warn(message, { subject, reason });
  }

  ended(subject: string): void {
    this.#known.delete(subject);
  }
}
