import { decide } from "./decide";
import type { Facts } from "./facts";

describe("an empty founder that a recovered cluster has called", () => {
  it("asks again if the brokers have connected only after its question for the notices", () => {
    const founders = [1n, 2n, 3n].map((id) => ({ id, name: `m${id}` }));
    const flags = { name: "m2", cluster: "c", whenEmpty: "found", hasOwnBroker: true, founders };
    const brokers = { cluster: "c", brokerCluster: "c~9" };
    const facts = {
      flags: { ...flags, peerUrls: ["http://m2"], givenPeers: [], without: [] },
      folder: { contents: "empty", record: { hasBegun: false, directoryId: "new" } },
      network: { ...brokers, ancestors: [], peers: [] },
      met: [],
      heard: {
        ...{ greetings: [], callers: [brokers], notices: [], founders: [founders[0], founders[2]] },
        members: { clusterId: 9n, members: [{ id: 7n, peerUrls: ["http://m1"], clientUrls: [] }] },
      },
    };
    expect(decide(facts as unknown as Facts)).toEqual({ kind: "wait" });
  });
});
