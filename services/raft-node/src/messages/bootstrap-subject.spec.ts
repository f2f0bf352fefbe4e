import { seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { BootstrapPeers } from "../lifecycle/bootstrap-peers";
import { serveBootstrapSubject } from "./bootstrap-subject";

const PROTOCOLS = ["founders", "healing", "sites", "witness", "handover"] as const;

function listening() {
  const clock = new VirtualTime();
  const network = new MemoryNetwork({}, { clock, scheduler: clock, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const [own, other] = [network.connect("own"), network.connect("other")];
  const heard: string[] = [];
  const subscriptions = PROTOCOLS.map((protocol) =>
    serveBootstrapSubject({ transport: own, subjects }, 1n, [protocol, decodeUtf8], (question, respond) => {
      heard.push(question);
      respond(utf8(protocol));
    }),
  );
  const ask = (text: string): string => {
    let outcome = "";
    other.request(subjects.bootstrap(1n), utf8(text), { timeoutMs: 100 }, (result) => {
      outcome = result.kind === "answer" ? decodeUtf8(result.payload) : result.kind;
    });
    clock.advance(200);
    return outcome;
  };
  return { heard, subscriptions, ask, access: { transport: other, subjects, clock } };
}

describe("the subject of initial members", () => {
  it.each([
    ['{"asker":"2","hasBegun":true,"takeover":{"cluster":"7","kind":"report"}}', "founders"],
    ["", "founders"],
    ['{"kind":"survey","about":[]}', "healing"],
    ['{"kind":"site","cluster":{"clusterId":"7"}}', "sites"],
    ['{"cluster":{"clusterId":"7"},"question":{"kind":"witness-stop","member":"2"}}', "witness"],
    ['{"handover":"7"}', "handover"],
  ])("passes %s only to the protocol %s", (question, protocol) => {
    const { ask, heard } = listening();
    expect([ask(question), heard]).toEqual([protocol, [question]]);
  });

  it("has a subscriber until the last protocol has stopped", () => {
    const { ask, subscriptions } = listening();
    for (const one of subscriptions.slice(0, -1)) one.unsubscribe();
    expect([ask(""), ask('{"handover":"7"}')]).toEqual(["no-answer", "handover"]);
    subscriptions.at(-1)!.unsubscribe();
    expect(ask("")).toBe("no-responders");
  });

  it("keeps the field names of an initial member's question, which other builds read", () => {
    const { heard, access } = listening();
    const respond = () => ({ kind: "begun", agreement: undefined, copy: undefined }) as const;
    void new BootstrapPeers(
      { self: 0xabn, others: () => [{ id: 1n, name: "m1" }], currentResponse: respond },
      access,
    ).queryAll();
    access.clock.advance(200);
    expect(heard).toEqual(['{"asker":"ab","hasBegun":true}']);
  });
});
