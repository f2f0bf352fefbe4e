import { QuorateCluster } from "./quorate-cluster";

// The start of a cluster takes some six seconds of CPU time, which is more than many tests need. So tests
// that harm no cluster are in files named `*.shared.ts`, and one spec imports them. Jest loads this module
// afresh for each spec, so each spec has one cluster.

let started: Promise<{ readonly cluster: QuorateCluster; readonly pids: readonly unknown[] }> | undefined;

/** Three members with the defaults of `quorate dev`. Other tests may have left keys and leases in them. */
export async function sharedCluster(): Promise<QuorateCluster> {
  started ??= QuorateCluster.start({ members: 3 }).then((cluster) => ({ cluster, pids: pidsOf(cluster) }));
  return (await started).cluster;
}

afterAll(async () => {
  if (started === undefined) return;
  const { cluster, pids } = await started;
  await using _cluster = cluster;
  // A test that ends a process needs a cluster of its own.
  expect(pidsOf(cluster)).toEqual(pids);
});

function pidsOf(cluster: QuorateCluster): unknown[] {
  return cluster.processes.map(({ name, pid }) => ({ name, pid }));
}
