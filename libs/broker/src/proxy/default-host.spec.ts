import type { NetworkInterfaceInfo } from "node:os";
import { defaultHost, reachableUrls } from "./default-host";

function at(address: string, internal = false): NetworkInterfaceInfo[] {
  const more = { netmask: "", mac: "", cidr: null, internal };
  return [
    { family: "IPv6", address: "fe80::1", scopeid: 1, ...more },
    { family: "IPv4", address, ...more },
  ];
}

describe("defaultHost", () => {
  const interfaces = { lo: at("127.0.0.1", true), docker0: at("172.17.0.1"), eth0: at("10.0.0.5") };

  it("is the address of the interface with the default route", () => {
    const table = "Iface\tDestination\tGateway\ndocker0\t000011AC\t00000000\neth0\t00000000\t010200C0\n";
    expect(defaultHost(interfaces, table)).toBe("10.0.0.5");
  });

  it("is the first address on a network without such a route", () => {
    expect(defaultHost(interfaces, "")).toBe("172.17.0.1");
    expect(defaultHost({ lo: interfaces.lo }, "")).toBeUndefined();
  });
});

describe("reachableUrls", () => {
  it("keeps URLs that others can connect to", () => {
    const urls = ["http://10.0.0.1:2380", "http://a0.0.0.0:1", "unix:///run/a"];
    expect(reachableUrls(urls)).toBe(urls);
  });
});
