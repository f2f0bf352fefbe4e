import { discoveredEndpoints } from "./discovered-endpoints";

const HOSTS: Record<string, string> = {
  "_etcd-client-ssl._tcp.test": "a",
  "_etcd-client._tcp.test": "b",
  "_etcd-client-west._tcp.test": "c",
};

async function lookUp(service: string) {
  const name = HOSTS[service];
  if (name === undefined) throw new Error("ENOTFOUND");
  return [{ name, port: 2379, priority: 0, weight: 0 }];
}

describe("--discovery-srv", () => {
  it("finds the addresses with and without TLS", async () => {
    expect(await discoveredEndpoints({ discoverySrv: "test" }, lookUp)).toBe("https://a:2379,http://b:2379");
    expect(await discoveredEndpoints({ discoverySrv: "test", discoverySrvName: "west" }, lookUp)).toBe(
      "http://c:2379",
    );
  });

  it("names the records that are missing", async () => {
    await expect(discoveredEndpoints({ discoverySrv: "other" }, lookUp)).rejects.toThrow(
      "no SRV records for _etcd-client-ssl._tcp.other",
    );
  });
});
