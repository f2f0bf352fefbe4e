import { CORRUPTION, serverInfo, decideNext, USED_RECORD } from "../../testing/starting-member";

describe("a member with data at a new address", () => {
  const vacated = [{ memberId: 1n, url: "http://old" }];
  const moved = { ...USED_RECORD, addresses: { own: ["http://m1"], vacated } };
  const at = (url: string) => serverInfo("x", { url });

  it.each([
    ["no peer that is silent", [], ["http://m2", "http://old"]],
    ["a peer that answers", [at("http://m2")], ["http://old"]],
    ["nobody if its original answers", [at("http://m2"), at("http://old")], ["http://m2", "http://old"]],
  ])("calls %s", (_, serverInfos, avoided) => {
    expect(decideNext({}, { record: moved }, { serverInfos }, { network: undefined })).toHaveProperty(
      "network.blockedUrls",
      avoided,
    );
  });

  it("connects anew if a peer answers while it waits for a healing", () => {
    const network = {
      cluster: "c",
      brokerCluster: "c",
      ancestors: [],
      peers: [],
      blockedUrls: ["http://m2"],
    };
    const directory = { record: moved, corruption: CORRUPTION };
    expect(decideNext({ autoHeal: true }, directory, {}, { network }).kind).toBe("wait");
    expect(
      decideNext({ autoHeal: true }, directory, { serverInfos: [at("http://m2")] }, { network }).kind,
    ).toBe("connect");
  });
});
