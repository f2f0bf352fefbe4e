import { eventually } from "../harness/eventually";
import { MemberCluster } from "../harness/member-cluster";

const WAIT = { withinMs: 40_000 };
const ROOT = { name: "root", password: "secret" };

// Goal: a new voter starts although the cluster has no majority without it.
describe("a voter that a majority needs", () => {
  it.each([
    { members: 1, down: [], hasUsers: true },
    { members: 2, down: ["m2"], hasUsers: false },
  ])(
    "joins $members members, $down down, with users: $hasUsers",
    async ({ members, down, hasUsers }) => {
      await using cluster = await MemberCluster.plan(
        { members, flags: ["--bcrypt-cost", "4", "--strict-reconfig-check=false"] },
        1,
      );
      let token = "";
      const post = async (name: string, path: string, body: object) => {
        const url = `http://${cluster.planOf(name).address}/v3/${path}`;
        const headers = token === "" ? {} : { Authorization: token };
        const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
        if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
        return (await response.json()) as { token: string; members: unknown[] };
      };
      cluster.startFounders();
      await cluster.leader();
      if (hasUsers) {
        await eventually("users to be possible", WAIT, () => post("m1", "auth/user/add", ROOT));
        await post("m1", "auth/user/grant", { user: "root", role: "root" });
        await post("m1", "auth/enable", {});
        ({ token } = await post("m1", "auth/authenticate", ROOT));
      }
      const { name, peerUrl } = cluster.plans.at(-1)!;

      await post("m1", "cluster/member/add", { peerURLs: [peerUrl] });
      for (const lost of down) await cluster.kill(lost);
      cluster.start(name);

      await eventually("a write at the new member", WAIT, () => post(name, "kv/put", { key: "aw==" }));
      expect((await post(name, "cluster/member/list", {})).members).toHaveLength(members + 1);
    },
    120_000,
  );
});
