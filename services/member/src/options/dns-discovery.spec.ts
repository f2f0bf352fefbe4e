import { discoverInitialCluster, type DnsLookup } from "./dns-discovery";

const ADDRESSES = { "a.example.com": ["10.0.0.1"], "b.example.com": ["10.0.0.2"], "10.0.0.1": ["10.0.0.1"] };
const OPTIONS = {
  domain: "example.com",
  service: undefined,
  name: "infra0",
  advertisedPeerUrls: ["http://10.0.0.1:2380"],
};

function responding(...hosts: readonly string[]): DnsLookup {
  return () => ({ targets: [[], hosts.map((host) => ({ host, port: 2380 }))], addresses: ADDRESSES });
}

describe("discoverInitialCluster", () => {
  it("names this member by its address, and the others by theirs", () => {
    expect(discoverInitialCluster(OPTIONS, responding("b.example.com", "a.example.com"))).toBe(
      "b.example.com:2380=http://b.example.com:2380,infra0=http://a.example.com:2380",
    );
  });

  it("asks for etcd's services, with TLS first", () => {
    const lookUp = jest.fn<ReturnType<DnsLookup>, Parameters<DnsLookup>>((_services, hosts) => ({
      targets: [[{ host: "a.example.com", port: 2380 }], []],
      addresses: { ...ADDRESSES, [hosts[0]!]: ["10.0.0.1"] },
    }));
    const advertisedPeerUrls = ["https://[fd00::1]:2380"];
    expect(discoverInitialCluster({ ...OPTIONS, service: "blue", advertisedPeerUrls }, lookUp)).toBe(
      "infra0=https://a.example.com:2380",
    );
    expect(lookUp).toHaveBeenCalledWith(
      ["_etcd-server-ssl-blue._tcp.example.com", "_etcd-server-blue._tcp.example.com"],
      ["fd00::1"],
    );
  });

  it("fails without records, and without one for this member", () => {
    expect(() => discoverInitialCluster(OPTIONS, responding())).toThrow("there are no SRV records");
    expect(() => discoverInitialCluster(OPTIONS, responding("b.example.com"))).toThrow(
      "no SRV record leads to",
    );
  });
});
