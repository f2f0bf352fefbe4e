import type { Crash } from "./searched-member";

/** How often each thing may happen in one run. Deliveries, claims and reads of objects are free. */
export interface Budget {
  readonly timeouts: number;
  readonly writes: number;
  /** At most 1. */
  readonly reads: number;
  readonly changes: number;
  readonly faults: number;
  readonly notes: number;
}

/**
 * "messages" are lost, overtaken or repeated. The store's "answers" are lost or late. A "stall" holds back
 * the syncs of a disk. For "old-image", all members lose power, and one starts with its disk from the
 * beginning of the case, which lacks a noted entry.
 */
type Fault =
  | Crash
  | "old-image"
  | "old-image-before-a-note"
  | "stall"
  | "apply-slowly"
  | "silence"
  | "messages"
  | "answers"
  | "deletion"
  | "ignored-condition"
  | "reopening";

export interface SearchCase {
  readonly voters: number;
  /** Members that only a change can add. */
  readonly others: number;
  readonly hasObject: boolean;
  /**
   * The changes that a leader may propose, as `configuration-data.ts` writes them. "@" stands for a new
   * object.
   */
  readonly changes: readonly string[];
  readonly faults: readonly Fault[];
  /**
   * The places of members that no message of the others reaches, and the other way round. It keeps larger
   * clusters searchable.
   */
  readonly cutOff?: readonly number[];
  readonly budget: Budget;
}

function searchCase(
  budget: Partial<Budget>,
  { changes = [], faults = [], ...rest }: Partial<SearchCase>,
): SearchCase {
  const usual = {
    timeouts: 1,
    writes: 0,
    reads: 0,
    notes: 0,
    changes: Math.min(1, changes.length),
    faults: Math.min(1, faults.length),
  };
  return { voters: 2, others: 0, hasObject: true, changes, faults, ...rest, budget: { ...usual, ...budget } };
}

const RENEW = ["switch 1 2 @"];
const CRASHES = ["crash", "crash-and-replay", "lose-entry"] as const;
const STORE = ["answers", "deletion"] as const;

/** The specs run these. */
export const CASES = {
  "store-faults": searchCase({ timeouts: 2, reads: 1 }, { faults: [...STORE, "silence"] }),
  crashes: searchCase({ writes: 1 }, { faults: CRASHES }),
  renewal: searchCase({ writes: 1 }, { changes: RENEW }),
  "old-image": searchCase({ writes: 1, notes: 1 }, { faults: ["old-image"] }),
  "old-image-of-the-claimer": searchCase(
    { timeouts: 3, writes: 2, notes: 3, reads: 1 },
    { faults: ["old-image"], cutOff: [1] },
  ),

  "renewal-slow-apply": searchCase({ writes: 1 }, { changes: RENEW, faults: ["apply-slowly"] }),
  "renewal-messages": searchCase({}, { changes: RENEW, faults: ["messages"] }),
  "renewal-store-faults": searchCase({}, { changes: RENEW, faults: STORE }),
  "two-sites": searchCase({ writes: 1, reads: 1 }, { voters: 4, cutOff: [2, 3] }),
  "set-witness": searchCase({ timeouts: 2 }, { changes: RENEW, hasObject: false }),
  "remove-witness-or-voter": searchCase({ timeouts: 2 }, { changes: ["switch 1 2", "remove 1", "remove 2"] }),
  "one-to-two": searchCase(
    { timeouts: 2 },
    { voters: 1, others: 1, hasObject: false, changes: ["add-voter 2 @"] },
  ),
};

export const LONG_CASES = {
  "renewal-crash": searchCase({}, { changes: RENEW, faults: CRASHES }),
  "renewal-notes": searchCase({ notes: 1 }, { changes: RENEW }),
  "old-image-twice-noted": searchCase({ writes: 1, notes: 2 }, { faults: ["old-image"] }),
  "renewal-read": searchCase({ reads: 1 }, { changes: RENEW }),
  "renewal-silence": searchCase({ timeouts: 2, faults: 0 }, { changes: RENEW, faults: ["silence"] }),

  "two-renewals": searchCase({ changes: 2 }, { changes: RENEW }),
  "renewal-stall": searchCase({ faults: 2 }, { changes: RENEW, faults: ["stall", "crash-and-replay"] }),
  "two-to-three": searchCase({}, { others: 1, changes: ["add-voter 3 @"] }),
  replacement: searchCase({ timeouts: 2, writes: 1 }, { others: 1, changes: ["replace 2 3 @"], cutOff: [1] }),
  "three-to-two": searchCase(
    { timeouts: 2, writes: 1 },
    { voters: 3, hasObject: false, changes: ["remove 3 @"], cutOff: [2] },
  ),
};

/** Each breaks an assumption of the protocol, so the search must find a broken rule. */
export const BROKEN_ASSUMPTIONS = {
  "store-ignores-the-condition": searchCase({ writes: 1 }, { faults: ["ignored-condition"] }),
  "object-opens-again": searchCase({ writes: 1 }, { faults: ["reopening"] }),
  "empty-member-keeps-its-id": searchCase({ writes: 1 }, { faults: ["lose-disk"] }),
  "old-image-before-a-note": searchCase({ writes: 1 }, { faults: ["old-image-before-a-note"] }),
};
