import type { Mutant } from "./mutant";

const unsimulated = "nobody asks there what has changed";
const LIBRARY = { suites: ["unit:kubernetes"], unsimulated } as const;
const COMMAND = { suites: ["unit:quorate/changes"], unsimulated } as const;

/** Mutants by which `quorate changes` shows a secret, blames the wrong writer, or misses a change. */
export const CHANGES_MUTANTS: readonly Mutant[] = [
  {
    name: "changes-annotation-repeats-secret",
    breaks: "an annotation that repeats a Secret's data is hidden",
    file: "libs/kubernetes/src/decoding/secrets.ts",
    find: "COPY_ANNOTATION_NAME.test(name) || mayRepeatSecret(value)",
    replace: "COPY_ANNOTATION_NAME.test(name)",
    ...LIBRARY,
  },
  {
    name: "changes-undo-blames-old-manager",
    breaks: "nobody is named for a write that brings old managedFields back",
    file: "libs/kubernetes/src/comparing/writer.ts",
    find: "(entryTime(entry) ?? Infinity) >= earliestWriteTime",
    replace: "entry !== null",
    ...LIBRARY,
  },
  {
    name: "changes-compaction-splits-revision",
    breaks: "all writes of a revision are shown before the backups take over",
    file: "services/quorate/src/admin/changes/history-writes.ts",
    find: "stream.reached + 0.5",
    replace: "stream.reached",
    ...COMMAND,
  },
];
