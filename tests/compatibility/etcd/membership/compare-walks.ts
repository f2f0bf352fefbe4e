import { temporaryDirectory } from "../../../harness/temporary-directory";
import { whereEtcdIsInstalled } from "../etcd-installed";
import { cellName, cellsOf, Walk, type WalkOptions } from "./walk";
import { ACCEPTED, WalkedCluster, type WalkedClusterOptions } from "./walked-cluster";

type WalkPlan = WalkOptions & Omit<WalkedClusterOptions, "program" | "directory">;

export const USUAL = { sizes: [1, 2, 3, 4], removes: "leader", restartsAll: false } as const;

/**
 * The installed etcd adds no member while a voter is down. Quorate does if a majority is left without the new
 * member.
 */
const SAFE_ADDITIONS = [
  cellName("add learner", 3, 1),
  cellName("add learner", 4, 1),
  cellName("add voter", 4, 1),
];

// Goal: Quorate accepts and refuses the same changes of members as etcd, and serves all its keys after each.
// Method: a cluster of each program takes the same walk, with etcdctl's commands and the same flags.
export function compareWalks(plans: readonly WalkPlan[]): void {
  whereEtcdIsInstalled("every change of members", () => {
    it.concurrent.each(plans)(
      "ends as in etcd, with TLS: $hasTls, with users: $hasUsers, from $sizes voters",
      async (options) => {
        await using directory = await temporaryDirectory("walk");
        const walk = async (program: "etcd" | "quorate") => {
          await using cluster = new WalkedCluster({ ...options, program, directory: directory.path });
          return Object.fromEntries(await new Walk(cluster, options).run());
        };
        const walks = [walk("etcd"), walk("quorate")] as const;
        await Promise.allSettled(walks); // no process may outlive the directory
        const [etcd, quorate] = await Promise.all(walks);

        for (const cell of SAFE_ADDITIONS.filter((name) => name in etcd))
          etcd[cell] = etcd[cell]!.map((response) =>
            response.replace("etcdserver: unhealthy cluster", ACCEPTED),
          );
        expect(quorate).toEqual(etcd);
        expect(Object.keys(quorate)).toEqual(expect.arrayContaining(cellsOf(options)));
      },
      1_800_000,
    );
  });
}
