import { mostWatching, type NamedWatchers, type NoteContents } from "@quorate/inspection";
import type { AgedNote } from "@quorate/wire";

/** One overview reads a note several times, and that of a busy gateway is large. */
const PARSED = new WeakMap<AgedNote, unknown>();

/** Returns the newest note of each sender, newest first. Several members may have notes of one sender. */
export function newestNotes(kind: keyof NoteContents, notes: readonly AgedNote[]): AgedNote[] {
  const sorted = notes.filter((note) => note.kind === kind).sort((a, b) => a.ageMs - b.ageMs);
  return [...Map.groupBy(sorted, ({ sender }) => sender).values()].map(([newest]) => newest!);
}

/** Returns the contents of {@link newestNotes}. */
export function contentsOf<Kind extends keyof NoteContents>(
  kind: Kind,
  notes: readonly AgedNote[],
): (NoteContents[Kind] & { readonly ageSeconds: number })[] {
  return newestNotes(kind, notes).map((note) => ({
    ...(parsed(note) as NoteContents[Kind]),
    ageSeconds: Math.floor(note.ageMs / 1000),
  }));
}

/** A fan-out reports every second. The clients of one that is silent for longer have moved to another one. */
const WATCHERS_SECONDS = 3;

/** Adds up the watchers of NATS clients at the fan-outs that have left these notes. */
export function natsWatchersIn(notes: readonly AgedNote[]): NamedWatchers[] {
  const current = contentsOf("fanout", notes).filter(({ ageSeconds }) => ageSeconds <= WATCHERS_SECONDS);
  return mostWatching(current.flatMap(({ natsWatchers }) => natsWatchers));
}

function parsed(note: AgedNote): unknown {
  return PARSED.getOrInsertComputed(note, () => JSON.parse(note.json) as unknown);
}
