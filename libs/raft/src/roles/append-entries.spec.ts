import { seededPrng, utf8 } from "@quorate/base";
import { crcChainHash } from "../chain-hash";
import type { RaftEffect } from "../effect";
import type { Message } from "../message";
import { RAFT_DEFAULTS } from "../options";
import { Raft } from "../raft";
import { append, idAt, createLog } from "../../testing/log-fixtures";
import { DivergedError } from "../log/divergence";
import type { Entry, LogIndex, MemberId, Term } from "../types";

const [self, leader, other] = [1n, 2n, 3n] as [MemberId, MemberId, MemberId];

function followerWith(log: readonly Entry[], term: number, commit = 0): Raft {
  const termRuns = log
    .filter((entry, at) => entry.term !== log[at - 1]?.term)
    .map((entry) => idAt(log, entry.index));
  return new Raft(
    { ...RAFT_DEFAULTS, memberId: self },
    {
      hardState: { term: term as Term, vote: undefined, commit: commit as LogIndex },
      configuration: { incoming: [self, leader, other], outgoing: [], learners: [] },
      compacted: idAt([], 0),
      compactedChain: 0,
      termRuns,
      tail: log,
      applied: 0 as LogIndex,
    },
    { prng: seededPrng(1), chainHash: crcChainHash },
  );
}

function receive(raft: Raft, message: Message, from = leader): readonly RaftEffect[] {
  raft.step({ kind: "receive", from, incarnation: 1, message });
  return raft.takeEffects();
}

const lastOf = (raft: Raft): number => raft.status().last.index;

describe("appending at a follower", () => {
  it("commits only entries that the message shows to be equal, even if its own log is longer", () => {
    const raft = followerWith(createLog([1, 1, 1, 1]), 1);
    receive(raft, append(createLog([1, 1, 2, 2]), 1, 2, { term: 2, commit: 4 }));
    expect(raft.status().commit).toBe(2);
    expect(lastOf(raft)).toBe(4);
  });

  it("keeps later entries when an old message repeats a part of the log", () => {
    const log = createLog([1, 1, 1]);
    const raft = followerWith(log, 1);
    const effects = receive(raft, append(log, 0, 2, { term: 1, commit: 0 }));
    expect(lastOf(raft)).toBe(3);
    expect(effects.filter(({ kind }) => kind === "persist")).toEqual([]);
  });

  it("does not truncate because of a message with an older term", () => {
    const raft = followerWith(createLog([1, 2, 2]), 2);
    receive(raft, append(createLog([1, 1]), 1, 2, { term: 1, commit: 0 }));
    expect(lastOf(raft)).toBe(3);
  });

  it("replaces a conflicting tail", () => {
    const raft = followerWith(createLog([1, 1, 1]), 1);
    const effects = receive(raft, append(createLog([1, 2]), 1, 2, { term: 2, commit: 0 }));
    expect(effects.find(({ kind }) => kind === "persist")).toMatchObject({
      truncateFrom: 2,
      entries: [{ term: 2 }],
    });
    expect(raft.status().last).toEqual(idAt(createLog([1, 2]), 2));
  });

  it("sends a hint that skips all entries whose terms the leader can't have there", () => {
    const raft = followerWith(createLog([1, 1, 3, 3, 3]), 3);
    const effects = receive(raft, append(createLog([1, 1, 2, 2, 2, 4]), 5, 6, { term: 4, commit: 0 }));
    raft.step({ kind: "persisted", id: 1 }); // makes the new term durable, because the response reveals it
    const sent = [...effects, ...raft.takeEffects()].flatMap((effect) =>
      effect.kind === "send" ? effect.envelopes : [],
    );
    const outcome = { kind: "rejected", previous: 5, hint: idAt(createLog([1, 1]), 2) };
    expect(sent).toMatchObject([{ to: leader, message: { kind: "append-response", outcome } }]);
  });

  it("stops if its entry has the index and term of the leader's `previous", () => {
    const raft = followerWith(createLog([1, 1], "a"), 1);
    const message = append(createLog([1, 1, 1], "b"), 2, 3, { term: 1, commit: 0 });
    expect(() => receive(raft, message)).toThrow(/log matching/);
  });

  it("drops a message if an entry does not match its chain hash", () => {
    const raft = followerWith([], 1);
    const [entry] = createLog([1]) as [Entry];
    const message = {
      ...append([entry], 0, 0, { term: 1, commit: 0 }),
      entries: [{ ...entry, data: utf8("damaged") }],
    };
    expect(receive(raft, message).filter(({ kind }) => kind === "persist" || kind === "send")).toEqual([]);
    expect(raft.status()).toMatchObject({ corruptAppends: 1, last: { index: 0 } });
  });

  it.each([
    ["skips an index", { index: 4 }],
    ["has a lower term than the one before", { term: 1 }],
    ["has a higher term than the message", { term: 3 }],
  ])("drops a message if an entry %s", (_, change) => {
    const log = createLog([2, 2]);
    const raft = followerWith(log.slice(0, 1), 2);
    const entry = { ...log[1]!, ...change } as Entry;
    const entries = [{ ...entry, chain: crcChainHash(log[0]!.chain, entry) }];
    receive(raft, { ...append(log, 1, 1, { term: 2, commit: 0 }), entries });
    expect(raft.status()).toMatchObject({ corruptAppends: 1, last: { index: 1 } });
  });

  it("drops a message that skips entries which it holds", () => {
    const log = createLog([1, 1, 1]);
    const raft = followerWith(log, 1);
    receive(raft, { ...append(log, 0, 0, { term: 1, commit: 0 }), entries: log.slice(2) });
    expect(raft.status().corruptAppends).toBe(1);
  });

  it.each([
    [0, false],
    [1, true],
    [2, true],
  ])(
    "with the commit index %i retires for another first entry of the same term: %p",
    (commit, isDiverged) => {
      const raft = followerWith(createLog([1, 1], "a"), 1, commit);
      const other = (): unknown => receive(raft, append(createLog([1], "b"), 0, 1, { term: 1, commit: 0 }));
      expect(other).toThrow(isDiverged ? DivergedError : /have one history/);
    },
  );

  describe("behind its compaction", () => {
    const log = createLog([1, 1, 1, 1]);

    function compacted(): Raft {
      const raft = followerWith(log, 2, 4);
      raft.step({ kind: "compacted", at: idAt(log, 3), chain: log[2]!.chain });
      return raft;
    }

    it.each([1, 2])("accepts up to its commit index a message that ends at entry %i", (to) => {
      const effects = receive(compacted(), append(log, 1, to, { term: 2, commit: 0 }));
      const outcome = { kind: "accepted", match: 4 };
      expect(effects.find(({ kind }) => kind === "send")).toMatchObject({
        envelopes: [{ message: { outcome } }],
      });
    });

    it("stops at an entry with a later term than it has compacted, unless that is corrupt", () => {
      const message = append(createLog([1, 2]), 1, 2, { term: 2, commit: 0 });
      expect(() => receive(compacted(), message)).toThrow(DivergedError);
      expect(() => receive(compacted(), { ...message, previousChain: 5 })).not.toThrow();
    });
  });

  it("stops if two members lead the same term", () => {
    const raft = followerWith(createLog([1]), 1);
    receive(raft, append(createLog([1]), 1, 1, { term: 1, commit: 0 }));
    expect(() => receive(raft, append(createLog([1]), 1, 1, { term: 1, commit: 0 }), other)).toThrow(
      /one leader/,
    );
  });

  it("stops instead of replacing a committed entry", () => {
    const raft = followerWith(createLog([1, 1]), 1, 2);
    expect(() => receive(raft, append(createLog([1, 2]), 1, 2, { term: 2, commit: 0 }))).toThrow(
      expect.objectContaining({ code: "invariant", fromIndex: 2 }) as Error,
    );
  });

  it("stops if the leader's previous entry differs from a committed one, and doesn't guess where the logs part", () => {
    const raft = followerWith(createLog([1, 1, 1]), 1, 3);
    const message = append(createLog([1, 2, 2, 2]), 3, 4, { term: 2, commit: 0 });
    expect(() => receive(raft, message)).toThrow(expect.objectContaining({ fromIndex: undefined }) as Error);
  });

  it("enters repair mode if a heartbeat commits entries that it doesn't hold", () => {
    const raft = followerWith(createLog([1]), 1);
    const heartbeat = { kind: "heartbeat", term: 1 as Term, round: 1, commit: 2 as LogIndex } as const;
    const lost = { term: 1, index: 2 };
    expect(receive(raft, heartbeat)).toContainEqual({ kind: "loss-noticed", lost });
    expect(raft.status()).toMatchObject({ repairUntil: lost, commit: 0 });
  });
});
