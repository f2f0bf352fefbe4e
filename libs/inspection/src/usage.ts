import { durationText, sizeText } from "./amounts";
import { COMPACTION_SETTING, NO_COMPACTION, type Overview } from "./overview";

/** The size of a prefix, or of a single key. */
export interface UsageEntry {
  /** The whole prefix or key. `%` and bytes that can't be printed are written as `%` and two hexadecimal digits. */
  readonly name: string;
  readonly isPrefix: boolean;
  readonly keys: number;
  /** Bytes of the keys and their current values, without history. */
  readonly bytes: number;
  /** The change within the last `seconds`, an hour at most. Missing if no earlier size is known. */
  readonly growth?: { readonly keys: number; readonly bytes: number; readonly seconds: number } | undefined;
}

/** A prefix, divided at the next slash. */
export interface Usage {
  readonly revision: number;
  readonly total: UsageEntry;
  /** Up to 200 entries in key order. The first page also has every later entry with more than 1/32 of the bytes. */
  readonly entries: readonly UsageEntry[];
  /** The key at which the next page begins. */
  readonly next?: string | undefined;
}

/** A line of a tree of sizes. The whole prefix has depth 0. */
export interface UsageRow extends UsageEntry {
  readonly depth: number;
}

export interface UsageTreeOptions {
  readonly depthMax: number;
  /** Entries that are shown of each prefix. */
  readonly entriesMax: number;
  readonly order: keyof typeof USAGE_ORDERS;
}

export const USAGE_ORDERS = {
  size: ({ bytes }: UsageEntry): number => bytes,
  keys: ({ keys }: UsageEntry): number => keys,
  growth: ({ growth }: UsageEntry): number => growth?.bytes ?? 0,
} as const;

/** Only prefixes with this part of the whole are divided further. So a level takes about ten requests at most. */
const OPENED_PART = 0.1;
/** Below the first level, smaller keys are left out: one of a million equal keys says nothing. */
const SHOWN_KEY_PART = 0.05;

/** Returns the largest parts of `prefix`. Each row is followed by its own parts. */
export async function usageTree(
  prefix: string,
  { depthMax, entriesMax, order }: UsageTreeOptions,
  ask: (prefix: string) => Promise<Usage>,
): Promise<UsageRow[]> {
  const weightOf = USAGE_ORDERS[order];
  const root = await ask(prefix);
  const has = (entry: UsageEntry, part: number): boolean =>
    weightOf(entry) > 0 && weightOf(entry) >= part * Math.abs(weightOf(root.total));
  const rows: UsageRow[] = [{ ...root.total, depth: 0 }];
  const add = async ({ entries }: Usage, depth: number): Promise<void> => {
    const shown = entries.filter((entry) => depth === 1 || entry.isPrefix || has(entry, SHOWN_KEY_PART));
    for (const entry of shown.sort((a, b) => weightOf(b) - weightOf(a)).slice(0, entriesMax)) {
      rows.push({ ...entry, depth });
      if (entry.isPrefix && depth < depthMax && has(entry, OPENED_PART))
        await add(await ask(entry.name), depth + 1);
    }
  };
  await add(root, 1);
  return rows;
}

/** Explains why the store is larger than its current keys, and what removes the rest. */
export function historyText({ members }: Overview): string {
  const retention = members.find(({ state }) => state?.machine)?.state?.machine?.settings[COMPACTION_SETTING];
  const text =
    "Every write adds to the history. A compaction frees it, and deleted keys can then come back only from a backup.";
  if (retention === undefined) return text;
  return `${text} Automatic compaction ${retention === NO_COMPACTION ? "is off" : `keeps ${retention}`}.`;
}

export function growthText({ growth }: UsageEntry): string {
  if (growth === undefined) return "not known yet";
  const { bytes, seconds } = growth;
  const change = bytes === 0 ? "none" : `${bytes < 0 ? "-" : "+"}${sizeText(Math.abs(bytes))}`;
  return `${change} in ${durationText(seconds)}`;
}
