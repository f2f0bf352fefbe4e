import { serverInfo } from "../../testing/starting-member";
import { safeUrlsToDial } from "./server-infos";

it("a possible clone heeds only the greetings of its own brokers", () => {
  const serverInfos = [
    serverInfo("m2"),
    ...["m3", "old"].map((name) => serverInfo(name, { brokerCluster: "d" })),
  ];
  expect(
    safeUrlsToDial(
      ["http://m2", "http://m3"],
      serverInfos,
      { vacated: [{ memberId: 1n, url: "http://old" }] },
      "c",
    ),
  ).toEqual(["http://m2"]);
});
