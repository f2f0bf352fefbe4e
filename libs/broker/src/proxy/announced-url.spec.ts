import type { NetworkInterfaceInfo } from "node:os";
import { announcedUrl } from "./announced-url";

const PUBLIC = "203.0.113.5";
const more = { netmask: "", mac: "", cidr: null, internal: false };
const eth0: NetworkInterfaceInfo[] = [{ family: "IPv4", address: PUBLIC, ...more }];
const eth1: NetworkInterfaceInfo[] = [
  { family: "IPv4", address: "10.0.0.5", ...more },
  { family: "IPv6", address: "fd00::5", scopeid: 0, ...more },
];

describe("the address that a member announces to NATS clients", () => {
  it.each([
    ["is the private address that it advertises", "tls", ["10.0.0.5"], "10.0.0.5", "10.0.0.5"],
    ["is that address without TLS too", "nats", ["10.0.0.5"], "m1", "10.0.0.5"],
    ["may be an IPv6 address", "tls", ["[fd00::5]"], "m1", "[fd00::5]"],
    ["is its name with TLS", "tls", ["m1.example"], "m1.example", "m1.example"],
    ["is its address behind NAT with TLS", "tls", ["198.51.100.1"], "198.51.100.1", "198.51.100.1"],
    ["is no name without TLS", "nats", ["m1"], "m1", PUBLIC],
    ["is not that of a load balancer", "tls", ["etcd.example"], "m1.example", PUBLIC],
    ["is no loopback address", "tls", ["localhost", "127.0.0.1"], "localhost", PUBLIC],
    ["is no address with a zone", "tls", ["[fe80::1%25eth0]"], "[fe80::1%25eth0]", PUBLIC],
    ["is that of the default route if it advertises that too", "tls", ["10.0.0.5", PUBLIC], "m1", PUBLIC],
  ])("%s", (_what, scheme, clientHosts, peerHost, expected) => {
    const clients = clientHosts.map((host) => `https://${host}:2379`);
    const advertised = { clients, peers: [`https://${peerHost}:2380`] };
    expect(announcedUrl(`${scheme}://${PUBLIC}:4222`, advertised, { eth0, eth1 })).toBe(
      `${scheme}://${expected}:4222`,
    );
  });
});
