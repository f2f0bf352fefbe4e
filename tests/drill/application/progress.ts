import { messageOf } from "@quorate/base";

/** When each part of the application has succeeded, and why it last failed. Times are those of `performance.now()`. */
export class Progress {
  readonly parts: Part[] = [];

  add(name: string): Part {
    const part = new Part(name);
    this.parts.push(part);
    return part;
  }
}

export class Part {
  readonly successes: number[] = [];
  lastError = "";

  constructor(readonly name: string) {}

  succeed(): void {
    this.successes.push(performance.now());
    this.lastError = "";
  }

  fail(error: unknown): void {
    this.lastError = messageOf(error);
    process.stdout.write(`${new Date().toISOString()} ${this.name}: ${this.lastError}\n`);
  }
}

/** The longest time between `from` and `to` without a success. */
export function longestGap(successes: readonly number[], from: number, to: number): number {
  const times = [from, ...successes.filter((time) => time > from && time < to).sort((a, b) => a - b), to];
  return times.reduce((longest, time, at) => Math.max(longest, time - (times[at - 1] ?? time)), 0);
}
