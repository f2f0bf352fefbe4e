import { EMPTY_BYTES, VirtualTime } from "@quorate/base";
import type { Entry, Envelope, LogIndex, MemberId, Message, Term } from "@quorate/raft";
import { CommitNotices } from "./commit-notices";

const [B, C] = [0xbn as MemberId, 0xcn as MemberId];
const TERM = 2 as Term;
const HEIR: Message = { kind: "timeout-now", term: TERM };
const HEARTBEAT: Message = { kind: "heartbeat", term: TERM, round: 1, commit: 0 as LogIndex };

function append(commit: number, entries: number, type: Entry["type"] = "command"): Message {
  const entry = (at: number): Entry => ({
    index: (commit + at + 1) as LogIndex,
    term: TERM,
    type,
    chain: 0,
    data: EMPTY_BYTES,
  });
  return {
    kind: "append",
    term: TERM,
    round: 1,
    previous: { index: commit as LogIndex, term: TERM },
    previousChain: 0,
    entries: Array.from({ length: entries }, (_, at) => entry(at)),
    commit: commit as LogIndex,
  };
}

/** @param gapMs The time between the writes so far. */
function start(gapMs = 1) {
  const time = new VirtualTime();
  const sent: Envelope[] = [];
  const peers = { send: (envelopes: readonly Envelope[]): void => void sent.push(...envelopes) };
  const notices = new CommitNotices({ delayMs: 10 }, { clock: time, peers });
  /**
   * Returns the messages sent since the last call: receiver, and either commit and number of entries, or the
   * kind.
   */
  const taken = (): unknown[] =>
    sent
      .splice(0)
      .map(({ to, message }) =>
        message.kind === "append" ? [to, message.commit, message.entries.length] : [to, message.kind],
      );
  const write = (count: number, afterMs: number): void => {
    for (let at = 0; at < count; at += 1) {
      time.advance(afterMs);
      notices.send([{ to: B, message: append(0, 1) }]);
    }
    taken();
  };
  write(30, gapMs);
  return { time, notices, taken, write };
}

describe("CommitNotices", () => {
  it("sends a notice at once if the next write is not likely to replace it", () => {
    const { notices, taken } = start(6);
    notices.send([{ to: B, message: append(1, 0) }]);
    expect(taken()).toEqual([[B, 1, 0]]);
  });

  it("sends the notice of the first write after a pause at once", () => {
    const { notices, taken, write } = start();
    write(1, 60_000);
    notices.send([{ to: B, message: append(1, 0) }]);
    expect(taken()).toEqual([[B, 1, 0]]);
  });

  it("sends the empty append for a follower that lags, although Raft keeps repeating it", () => {
    const { time, notices, taken } = start();
    for (let ms = 0; ms < 10; ms += 1) {
      notices.send([{ to: C, message: append(1, 0) }]);
      notices.send([{ to: B, message: append(1, 1) }]);
      time.advance(1);
    }
    expect(taken()).toContainEqual([C, 1, 0]);
  });

  it("holds an append without entries for a moment, and then sends it", () => {
    const { time, notices, taken } = start();
    notices.send([
      { to: B, message: append(1, 0) },
      { to: C, message: append(1, 0) },
    ]);
    time.advance(9);
    expect(taken()).toEqual([]);
    time.advance(1);
    expect(taken()).toEqual([
      [B, 1, 0],
      [C, 1, 0],
    ]);
  });

  it("drops it when another append to the same follower carries the commit", () => {
    const { time, notices, taken } = start();
    notices.send([
      { to: B, message: append(1, 0) },
      { to: C, message: append(1, 0) },
    ]);
    notices.send([{ to: B, message: append(1, 1) }]);
    expect(taken()).toEqual([[B, 1, 1]]);
    time.advance(10);
    expect(taken()).toEqual([[C, 1, 0]]);
  });

  it("holds the notice of a later write for its full time", () => {
    const { time, notices, taken } = start();
    notices.send([{ to: B, message: append(1, 0) }]);
    time.advance(6);
    notices.send([{ to: B, message: append(1, 1) }]);
    taken();
    notices.send([{ to: B, message: append(2, 0) }]);
    time.advance(9);
    expect(taken()).toEqual([]);
    time.advance(1);
    expect(taken()).toEqual([[B, 2, 0]]);
    time.advance(100);
    expect(taken()).toEqual([]);
  });

  it("sends held appends before messages that may rely on the commit, but not before heartbeats, which carry it", () => {
    const { notices, taken } = start();
    notices.send([{ to: B, message: append(1, 0) }]);
    notices.send([{ to: B, message: HEARTBEAT }]);
    expect(taken()).toEqual([[B, "heartbeat"]]);
    notices.send([{ to: C, message: HEIR }]);
    expect(taken()).toEqual([
      [B, 1, 0],
      [C, "timeout-now"],
    ]);
  });

  it("does not hold the commit of an entry that is not a command", () => {
    const { notices, taken } = start();
    notices.send([{ to: B, message: append(1, 2, "configuration") }]);
    notices.send([{ to: B, message: append(2, 0) }]);
    expect(taken()).toEqual([[B, 1, 2]]);
    notices.send([{ to: B, message: append(3, 0) }]);
    expect(taken()).toEqual([[B, 3, 0]]);
    notices.send([{ to: B, message: append(4, 0) }]);
    expect(taken()).toEqual([]);
  });

  it("keeps the order of such a message and an append of the same turn", () => {
    const { notices, taken } = start();
    notices.send([
      { to: B, message: append(1, 0) },
      { to: B, message: HEIR },
    ]);
    expect(taken()).toEqual([
      [B, 1, 0],
      [B, "timeout-now"],
    ]);
  });
});
