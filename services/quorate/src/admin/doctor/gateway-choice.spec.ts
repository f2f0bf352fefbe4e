import type { GatewayFacts, Overview } from "@quorate/inspection";
import { gatewayChoiceFindings } from "./gateway-choice";

function textsOf(...facts: Partial<GatewayFacts>[]): string[] {
  const gateways = facts.map((each, at) => ({ name: `g${at + 1}`, ...each }));
  const overview = { details: { gateways } } as unknown as Overview;
  return gatewayChoiceFindings(overview).map(({ state, text }) => `${state}: ${text.split(": ")[1]}`);
}

describe("quorate doctor on the failover between gateways", () => {
  it("names each application that can't choose once", () => {
    const gateways = [{ queueGroupClients: ["shop", "mail"] }, { queueGroupClients: ["shop"] }];
    expect(textsOf(...gateways)).toEqual(["warning: mail, shop"]);
  });

  it("has no warning if all can choose, if there is no choice, or for the brokers of members", () => {
    expect(textsOf({ queueGroupClients: [] }, { queueGroupClients: [] })).toEqual([]);
    expect(textsOf({ queueGroupClients: ["shop"] })).toEqual([]);
    expect(textsOf({ ownBrokerUrls: [] }, { ownBrokerUrls: [] })).toEqual([]);
  });
});
