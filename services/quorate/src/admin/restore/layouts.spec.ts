import { chooseLayout } from "./layouts";
import type { RestoreFlags } from "./restore-flags";

describe("the start command after a restore", () => {
  it("listens only at the advertised host", () => {
    const flags = {
      layout: "member",
      name: "m1",
      dataDir: "/data",
      initialAdvertisePeerUrls: "http://10.0.0.1:2380",
    };
    const { startCommand: next } = chooseLayout(flags as RestoreFlags);
    expect(next.match(/--listen-\S+ \S+/g)).toEqual([
      "--listen-peer-urls http://10.0.0.1:2380",
      "--listen-client-urls http://10.0.0.1:2379",
    ]);
  });
});
