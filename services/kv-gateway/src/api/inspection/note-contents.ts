import type { NoteContents } from "@quorate/inspection";
import type { AgedNote } from "@quorate/wire";

/** Returns the newest note of each sender, newest first. Several members may have notes of one sender. */
export function contentsOf<Kind extends keyof NoteContents>(
  kind: Kind,
  notes: readonly AgedNote[],
): (NoteContents[Kind] & { readonly ageSeconds: number })[] {
  return notes
    .filter((note) => note.kind === kind)
    .sort((a, b) => a.ageMs - b.ageMs)
    .filter(({ sender }, at, all) => all.findIndex((other) => other.sender === sender) === at)
    .map(({ json, ageMs }) => ({
      ...(JSON.parse(json) as NoteContents[Kind]),
      ageSeconds: Math.floor(ageMs / 1000),
    }));
}
