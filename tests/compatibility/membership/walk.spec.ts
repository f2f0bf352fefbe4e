import { temporaryFolder } from "../../harness/temporary-folder";
import { whereEtcdIsInstalled } from "../etcd-installed";
import { cellName, CELLS, Walk } from "./walk";
import { ACCEPTED, WalkedCluster } from "./walked-cluster";

const WALKS = [
  { hasTls: false, hasUsers: false, removes: "leader", restartsAll: false },
  { hasTls: true, hasUsers: true, removes: "leader", restartsAll: false },
] as const;
/** Added by `MEMBERSHIP_WALKS=all`. */
const LONG_WALKS = [
  { hasTls: true, hasUsers: false, removes: "follower", restartsAll: false },
  { hasTls: false, hasUsers: true, removes: "follower", restartsAll: true },
] as const;

/** The installed etcd adds no member while a voter is down. Quorate does if a majority is left without the new member. */
const SAFE_ADDITIONS = [
  cellName("add learner", 3, 1),
  cellName("add learner", 4, 1),
  cellName("add voter", 4, 1),
];

// Goal: Quorate accepts and refuses the same changes of members as etcd, and serves all its keys after each. Method: a
// cluster of each program takes the same walk, with etcdctl's commands and the same flags.
whereEtcdIsInstalled("every change of members", () => {
  it.concurrent.each([...WALKS, ...(process.env["MEMBERSHIP_WALKS"] === "all" ? LONG_WALKS : [])])(
    "ends as in etcd, with TLS: $hasTls, with users: $hasUsers",
    async (options) => {
      await using folder = await temporaryFolder("walk");
      const walk = async (program: "etcd" | "quorate") => {
        await using cluster = new WalkedCluster({ ...options, program, folder: folder.path });
        return Object.fromEntries(await new Walk(cluster, options).run());
      };
      const walks = [walk("etcd"), walk("quorate")] as const;
      await Promise.allSettled(walks); // no process may outlive the folder
      const [etcd, quorate] = await Promise.all(walks);

      for (const cell of SAFE_ADDITIONS)
        etcd[cell] = (etcd[cell] ?? []).map((answer) =>
          answer.replace("etcdserver: unhealthy cluster", ACCEPTED),
        );
      expect(quorate).toEqual(etcd);
      expect(Object.keys(quorate)).toEqual(expect.arrayContaining(CELLS));
    },
    1_800_000,
  );
});
