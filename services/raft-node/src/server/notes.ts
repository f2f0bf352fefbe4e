import type { Clock } from "@quorate/base";
import { contained } from "@quorate/telemetry";
import type { AgedNote, Note } from "@quorate/wire";

/** A note on demand serves all questions for this long, so that many readers cost no more than one. */
const FRESH_MS = 1000;

interface NoteLimits {
  readonly keepMs: number;
  readonly notesMax: number;
  readonly charactersMax: number;
}

/** Senders repeat their notes at least every ten seconds. */
const LIMITS: NoteLimits = { keepMs: 25_000, notesMax: 64, charactersMax: 256 * 1024 };
export const FANOUT_LIMITS: NoteLimits = { ...LIMITS, charactersMax: 16 * 1024 };
/** A service that dies at night is still reported in the morning. One that nobody starts again is forgotten in the end. */
export const PRESENCE_LIMITS: NoteLimits = { keepMs: 24 * 3_600_000, notesMax: 256, charactersMax: 4096 };

/**
 * The newest note of each gateway and backup agent, for the gateway that makes an overview. These processes may not send
 * messages to each other, but all of them may ask a member for its status.
 */
export class Notes {
  /** The oldest comes first. */
  readonly #bySender = new Map<string, { readonly note: Note; readonly at: number }>();
  /** Makes the note of a service in this process. It runs only when somebody asks for the notes. */
  onDemand: (() => Note) | undefined;
  #demandedAt = -Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly limits = LIMITS,
  ) {}

  put(note: Note): void {
    if (note.sender.length + note.kind.length + note.json.length > this.limits.charactersMax) return;
    this.#bySender.delete(note.sender);
    this.#bySender.set(note.sender, { note, at: this.clock.now() });
    const [oldest] = this.#bySender.keys();
    if (this.#bySender.size > this.limits.notesMax) this.#bySender.delete(oldest!);
  }

  all(): AgedNote[] {
    if (this.onDemand !== undefined && this.clock.now() - this.#demandedAt >= FRESH_MS) {
      this.#demandedAt = this.clock.now();
      const note = contained("metrics", this.onDemand);
      if (note !== undefined) this.put(note);
    }
    const now = this.clock.now();
    return [...this.#bySender.values()]
      .map(({ note, at }) => ({ ...note, ageMs: Math.round(now - at) }))
      .filter(({ ageMs }) => ageMs < this.limits.keepMs);
  }
}
