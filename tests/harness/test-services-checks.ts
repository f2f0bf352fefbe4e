import type { TestServices } from "@quorate/testcontainers/local";

/**
 * Defines the tests that separate services must pass, in containers and as processes. They need three members
 * and the backup agent.
 */
export function checkTestServices(started: () => TestServices): void {
  const request = (member: string, path: string, init?: RequestInit): Promise<Response> =>
    fetch(`${started().getClientEndpoints()[started().getMembers().indexOf(member)]}${path}`, init);
  const hasStatus = async (member: string): Promise<boolean> =>
    (await request(member, "/v3/maintenance/status", { method: "POST", body: "{}" })).ok;

  afterEach(() => started().heal());

  it("stop the leader's gateway alone, and can still be reset", async () => {
    const store = started();
    await store.getClient().put("before", "1");
    const leader = await store.getLeader();
    await store.stopService("kv-gateway", leader);
    await expect(hasStatus(leader)).rejects.toThrow();
    await store.reset();
    expect(await store.getClient().get("before")).toBeUndefined();
    await store.startService("kv-gateway", leader);
    expect(await hasStatus(leader)).toBe(true);
  });

  it.each(["raft-node", "broker"] as const)("elect another leader when its %s stops", async (kind) => {
    const store = started();
    const former = await store.getLeader();
    await store.stopService(kind, former);
    expect(await store.getLeader()).not.toBe(former);
    expect((await request(former, "/livez")).ok).toBe(true);
    await store.startService(kind, former);
    expect(await hasStatus(former)).toBe(true);
  });

  it("take writes without fan-outs, which stay stopped when their member restarts", async () => {
    const store = started();
    await store.stopService("watch-fanout");
    await store.stopService("backup-agent");
    await store.killMember("n1");
    await expect(store.startService("watch-fanout")).rejects.toThrow("n1 is killed");
    await store.startMember("n1");
    expect((await request("n1", "/readyz/watch")).ok).toBe(false);
    await store.heal();
    expect((await request("n1", "/readyz/watch")).ok).toBe(true);
  });

  it.each(["pause", "partition"] as const)("lose their leader by %s", async (failure) => {
    const former = await started()[failure]();
    expect(await started().getLeader()).not.toBe(former);
  });

  it("refuse to stop a service that doesn't exist", async () => {
    await expect(started().stopService("backup-agent", "n2")).rejects.toThrow(
      "n2 was started without a separate backup-agent",
    );
  });
}
