import { utf8 } from "@quorate/base";
import { encodeAlarmRequest, etcdserverpb, withQuotaMarginFlag } from "@quorate/protocol";
import type { Term } from "@quorate/raft";
import type { Alarm } from "@quorate/state-machine";
import {
  decodeCommandBatch,
  decodeNodeResponse,
  encodeCommandBatch,
  encodeNodeResponse,
  type RawCommand,
} from "@quorate/wire";
import { QuotaMargin } from "./quota-margin";

const ALARM: Alarm = { type: "no-space", memberId: 7n };
const TXN = etcdserverpb.TxnRequest.encode({ success: [{ requestPut: { key: utf8("k") } }] }).finish();
const plain: RawCommand = { kind: "txn", bytes: TXN };
const marked: RawCommand = { kind: "txn", bytes: withQuotaMarginFlag(TXN) };
const disarm: RawCommand = { kind: "alarm", bytes: encodeAlarmRequest({ action: "deactivate", ...ALARM }) };
const WRAPPED = ["deactivate", "txn", "activate"];

/** A leader whose store is at its quota of 100 bytes, and which has applied its whole log. */
class Leader {
  readonly margin = new QuotaMargin({ min: 90, max: 125 });
  readonly responses: Uint8Array[] = [];
  term = 1 as Term;
  lastIndex = 10;
  appliedIndex = 10;
  condition = { storedBytes: 100, alarms: [ALARM], isAuthEnabled: false, authVersion: 2 };

  admit(...commands: RawCommand[]) {
    const requester = { respond: (bytes: Uint8Array) => void this.responses.push(bytes), span: undefined };
    const entry = this.margin.admit({ data: encodeCommandBatch(commands), requester }, this);
    this.lastIndex += 1;
    return entry;
  }

  /** @returns What the entry does. */
  propose(...commands: RawCommand[]): string[] {
    return decodeCommandBatch(this.admit(...commands).data).map((command) =>
      command.kind === "alarm" ? command.request.action : command.kind,
    );
  }
}

describe("the margin beyond the quota", () => {
  it("lifts the alarm for marked requests only", () => {
    expect(new Leader().propose(plain, marked, plain)).toEqual(["txn", ...WRAPPED, "txn"]);
  });

  it("gives the gateway one result for each of its requests, and passes a refusal on", () => {
    const leader = new Leader();
    const { requester } = leader.admit(plain, marked);
    const results = [0, 1, 2, 3].map((at) => ({ ok: true, bytes: Buffer.of(at) }) as const);
    const refused = {
      kind: "refused",
      refusal: { reason: "overloaded", term: leader.term, leader: undefined },
    } as const;
    requester.respond(encodeNodeResponse({ kind: "results", results }));
    requester.respond(encodeNodeResponse(refused));
    expect(leader.responses.map(decodeNodeResponse)).toEqual([
      { kind: "results", results: [results[0], results[2]] },
      refused,
    ]);
  });

  it.each([
    [89, ["txn"]],
    [90, WRAPPED],
    [124, WRAPPED],
    [125, ["txn"]],
  ])("with %d stored bytes, proposes %j", (storedBytes, entry) => {
    const leader = new Leader();
    leader.condition.storedBytes = storedBytes;
    expect(leader.propose(marked)).toEqual(entry);
  });

  it.each<[string, (leader: Leader) => void]>([
    ["a change of the alarms", (leader) => leader.propose(disarm)],
    ["an entry of an earlier leader", (leader) => Object.assign(leader, { term: 2, lastIndex: 12 })],
    [
      "an entry from before the alarm",
      (leader) => {
        leader.condition.alarms = [];
        leader.propose(disarm);
        leader.condition.alarms = [ALARM];
      },
    ],
  ])("activates no alarm until %s is applied", (_what, append) => {
    const leader = new Leader();
    expect(leader.propose(marked)).toEqual(WRAPPED);
    append(leader);
    const { lastIndex } = leader;
    leader.appliedIndex = lastIndex - 1;
    expect([leader.propose(marked), leader.propose(marked)]).toEqual([["txn"], ["txn"]]);
    leader.appliedIndex = lastIndex;
    expect(leader.propose(marked)).toEqual(WRAPPED);
  });

  it("leaves a batch alone that changes the alarms itself", () => {
    expect(new Leader().propose(disarm, marked)).toEqual(["deactivate", "txn"]);
  });
});
