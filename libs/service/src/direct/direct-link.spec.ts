import { directLinkAddresses, type DirectHosts } from "./direct-link";

describe("the places of direct connections", () => {
  const hosts = { listen: "10.0.0.1", advertised: ["m1.example"], isEncrypted: true };
  interface Places {
    readonly host: string | undefined;
    readonly port: number;
    readonly advertised: readonly string[] | undefined;
  }

  it.each<[string, string, DirectHosts | undefined, Places]>([
    ["any port of a service", "auto", undefined, { host: undefined, port: 0, advertised: undefined }],
    ["any port at the peer URL", "auto", hosts, { host: "10.0.0.1", port: 0, advertised: ["m1.example"] }],
    ["a port there", "2383", hosts, { host: "10.0.0.1", port: 2383, advertised: ["m1.example"] }],
    ["an own address", "127.0.0.1:1", hosts, { host: "127.0.0.1", port: 1, advertised: ["127.0.0.1"] }],
    ["a firewall's address", "192.0.2.7:1", hosts, { host: "10.0.0.1", port: 1, advertised: ["192.0.2.7"] }],
    ["a name", "gate.example:1", undefined, { host: undefined, port: 1, advertised: ["gate.example"] }],
    ["all addresses", "0.0.0.0:1", hosts, { host: "0.0.0.0", port: 1, advertised: ["m1.example"] }],
    ["all IPv6 addresses", "[::]:1", undefined, { host: "::", port: 1, advertised: undefined }],
  ])("%s", (_what, setting, given, { host, port, advertised }) => {
    const { listen, advertisedHosts } = directLinkAddresses(setting, given);
    expect([listen?.host, listen?.port, advertisedHosts]).toEqual([host, port, advertised]);
  });
});
