import { EMPTY_BYTES, seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName, PublicSubjects } from "@quorate/protocol";
import { MemoryNetwork } from "../../../transport/testing/memory-network";
import { QuorateClient } from "../quorate-client";
import { BrokerDenials } from "./broker-denials";
import { ServiceRequests } from "./service-requests";

function start() {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new PublicSubjects(parseClusterName("c"));
  const [gateway, transport] = [network.connect("gateway"), network.connect("client")];
  const subject = subjects.api("kv", "batch");
  const instance = { subjects: [subject], state: () => "ready" as const };
  gateway.subscribe(subject, ({ reply }) => void gateway.publish(reply!, EMPTY_BYTES), { instance });
  const requests = new ServiceRequests(
    { transport, inboxPrefix: "_INBOX", denials: new BrokerDenials(undefined) },
    subjects,
    time,
  );
  const client = new QuorateClient({ cluster: "c" }, { transport, requests, clock: time, scheduler: time });
  const settled = async (call: Promise<unknown>): Promise<unknown> => {
    const ended = call.catch((error: unknown) => error);
    for (let step = 0; step < 600; step += 1) {
      time.advance(10);
      await Promise.resolve();
    }
    return ended;
  };
  return { network, requests, client, settled };
}

describe("the calls of a client", () => {
  afterEach(() => jest.restoreAllMocks());

  it("time out as definite while all gateways hang", async () => {
    const { network, requests, client, settled } = start();
    await settled(requests.warnIfUnresponsive());
    network.faults.cut("client", "gateway");
    for (const call of [() => client.put("a", "1"), () => client.get("a")])
      expect(await settled(call())).toMatchObject({
        code: "DEADLINE_EXCEEDED",
        outcome: "definite",
        message: expect.stringContaining("no gateway answers"),
      });
  });

  it("name the inbox if no response has ever arrived there", async () => {
    const { network, client, settled } = start();
    network.faults.cutOneWay("gateway", "client");
    expect(await settled(client.put("a", "1"))).toMatchObject({
      code: "UNAVAILABLE",
      outcome: "definite",
      message: expect.stringContaining("arrives at the inbox _INBOX.>"),
    });
  });

  it("cause no warning on a slow link", async () => {
    const warn = jest.spyOn(process, "emitWarning").mockReturnValue();
    const { network, requests, settled } = start();
    network.faults.setEverywhere({ delayMs: { min: 400, max: 400 } });
    await settled(requests.warnIfUnresponsive());
    expect(warn).not.toHaveBeenCalled();
  });
});
