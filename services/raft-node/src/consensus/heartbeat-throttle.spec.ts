import { VirtualTime } from "@quorate/base";
import type { Envelope, LogIndex, MemberId, Message, Term } from "@quorate/raft";
import { HeartbeatThrottle } from "./heartbeat-throttle";

const [A, B, C] = [0xan as MemberId, 0xbn as MemberId, 0xcn as MemberId];
const TERM = 2 as Term;
const VOTERS = { incoming: [A, B, C], outgoing: [], learners: [] };

class Leader {
  readonly time = new VirtualTime();
  readonly #sent: Envelope[] = [];
  readonly saver = new HeartbeatThrottle(
    { memberId: A, delayMs: 10, heartbeatMs: 100 },
    { clock: this.time, peers: { send: (envelopes) => void this.#sent.push(...envelopes) } },
  );
  #round = 0;

  constructor() {
    this.saver.setConfiguration(VOTERS);
    // Both have had a heartbeat, and B answers first.
    expect(this.ask()).toEqual([B, C]);
    this.time.advance(1);
    this.respond(B);
    this.time.advance(1);
    this.respond(C);
  }

  /**
   * Begins a round.
   *
   * @returns Who is asked at once.
   */
  ask(...more: Envelope[]): MemberId[] {
    this.#round += 1;
    const message: Message = { kind: "heartbeat", term: TERM, round: this.#round, commit: 0 as LogIndex };
    this.saver.send([{ to: B, message }, { to: C, message }, ...more]);
    return this.taken();
  }

  taken(): MemberId[] {
    return this.#sent.splice(0).map(({ to }) => to);
  }

  respond(from: MemberId): void {
    this.saver.onMessages(from, [
      { kind: "heartbeat-response", term: TERM, round: this.#round, needsSnapshot: false },
    ]);
  }
}

describe("HeartbeatThrottle", () => {
  it("asks only the quickest members that make a majority", () => {
    const leader = new Leader();
    for (let round = 0; round < 30; round += 1) {
      expect(leader.ask()).toEqual([B]);
      leader.time.advance(1);
      leader.respond(B);
    }
    leader.time.advance(15);
    expect(leader.taken()).toEqual([]);
  });

  it("asks the others if these take long, and prefers them from then on", () => {
    const leader = new Leader();
    expect(leader.ask()).toEqual([B]);
    leader.time.advance(9);
    expect(leader.taken()).toEqual([]);
    leader.time.advance(1);
    expect(leader.taken()).toEqual([C]);
    leader.respond(C);
    expect(leader.ask()).toEqual([C]);
  });

  it("lets every member have its heartbeats, however many reads there are", () => {
    const leader = new Leader();
    const asked = Array.from({ length: 100 }, () => {
      leader.time.advance(3);
      const members = leader.ask();
      leader.respond(B);
      return members.includes(C);
    });
    const gaps = asked
      .flatMap((isAsked, at) => (isAsked ? [at] : []))
      .map((at, before, all) => at - (all[before - 1] ?? 0));
    expect(gaps.length).toBeGreaterThanOrEqual(3);
    expect(Math.max(...gaps) * 3).toBeLessThan(100);
  });

  it("sends a heartbeat that has company, and all other messages", () => {
    const leader = new Leader();
    const message: Message = { kind: "timeout-now", term: TERM };
    expect(leader.ask({ to: C, message })).toEqual([B, C, C]);
    leader.saver.send([{ to: C, message }]);
    expect(leader.taken()).toEqual([C]);
  });

  it("asks everybody in a joint configuration", () => {
    const leader = new Leader();
    leader.saver.setConfiguration({ ...VOTERS, outgoing: [A, B] });
    expect(leader.ask()).toEqual([B, C]);
  });
});
