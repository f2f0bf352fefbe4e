import { parseArgs } from "node:util";
import { pause } from "@quorate/base";

import { WriteLoad } from "../e2e/support/write-load";
import { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { MemberCluster } from "../harness/member-cluster";
import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../harness/object-storage";
import { temporaryDirectory } from "../harness/temporary-directory";
import { BenchAgent, worstRpoSeconds } from "./backup-agent";
import { BucketProxy, countByMethod, type BucketRequest } from "./bucket-proxy";
import { textTable } from "./text-table";

const usage = `Measures a continuous backup to a distant bucket: its RPO and its requests.

  --delay N     milliseconds that each request takes longer (300)
  --seconds N   of steady writes; the run goes on until merged pieces were removed (220)`;

const PATIENT = { withinMs: 300_000, everyMs: 250 };
/** The agent needs some pieces to catch up after a request that has hung. */
const AFTER_HANG_MS = 8000;
const DAY_MS = 86_400_000;

type Row = readonly [what: string, figure: string];

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { delay: { type: "string", default: "300" }, seconds: { type: "string", default: "220" } },
  });
  const delayMs = Number(values.delay);
  const seconds = Number(values.seconds);
  if (!(delayMs >= 0 && seconds >= 1)) throw new TypeError("--delay and --seconds need numbers");
  Object.assign(process.env, S3_CREDENTIALS);
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await temporaryDirectory("distant-bench"));
  const minio = stack.use(await startObjectStorage(MINIO));
  const proxy = stack.use(await BucketProxy.start(minio.endpoint, delayMs));
  const members = stack.use(await MemberCluster.plan({ members: 1 }));
  members.startInitialMembers();
  await members.leader();
  const { address, dataDir } = members.planOf("m1");
  const client = stack.adopt(new EtcdClient({ address }), (one) => one.close());
  const load = new WriteLoad({ prefix: "probe/", writers: 1, pace: "calm" }, client);
  stack.defer(() => load.stop());
  const agent = stack.use(new BenchAgent({ dataDir, endpoint: proxy.url, directory: directory.path }));
  agent.start();
  await eventually("the full backup", PATIENT, () => agent.logged(/"backed up"/).length > 0);

  /** The worst RPO of the writes during `work`. */
  const rpoDuring = async (work: () => Promise<unknown>): Promise<string> => {
    const before = load.acknowledged.length;
    await work();
    const writes = load.acknowledged.slice(before);
    await eventually("a piece with the last write", PATIENT, () => proxy.storedAt(writes.at(-1)!.revision));
    return worstRpoSeconds(writes, proxy).toFixed(2);
  };
  const from = performance.now();
  const rpo = await rpoDuring(async () => {
    await pause(seconds * 1000);
    await eventually("a removed piece", PATIENT, () => piecesSince(from, proxy).some(isRemoved));
  });
  const rows: Row[] = [["worst RPO, s", rpo], ...requestRows(from, proxy)];
  for (const part of ["data", "manifest"]) {
    const hangingRpo = await rpoDuring(async () => {
      // The oldest write of the piece that hangs must be among those measured.
      await pause(AFTER_HANG_MS / 2);
      await proxy.hangOne(
        ({ method, object }) =>
          method === "PUT" && object?.part === part && proxy.storedAt(object.revision) === undefined,
      );
      await pause(AFTER_HANG_MS);
    });
    rows.push([`worst RPO when the PUT of a piece's ${part} hangs, s`, hangingRpo]);
  }
  agent.checkHealth();
  console.log(`1 member, ${load.acknowledged.length} writes, ${delayMs} ms more for each request\n`);
  console.log(textTable(["what", "figure"], rows, ["what"]));
}

/**
 * The requests for each piece. A merged backup is none: it has the revision of its last piece, and comes
 * later.
 */
function piecesSince(from: number, { requests }: BucketProxy): BucketRequest[][] {
  const byId = Map.groupBy(
    requests.filter(({ object }) => object?.id.includes("-incr-")),
    ({ object }) => object!.id,
  );
  const byRevision = Map.groupBy(byId.values(), ([first]) => first!.object!.revision);
  return [...byRevision.values()].map(([piece]) => piece!).filter(([first]) => first!.arrivedAt >= from);
}

function isRemoved(piece: readonly BucketRequest[]): boolean {
  return piece.some(({ method, object }) => method === "DELETE" && object!.part === "data");
}

/**
 * The newest pieces are not yet merged and removed, so a plain count would be too low. Each piece is
 * therefore given the requests of those that are gone. All other requests count as they came.
 */
function requestRows(from: number, proxy: BucketProxy): Row[] {
  const perDay = DAY_MS / (performance.now() - from);
  const pieces = piecesSince(from, proxy);
  const removed = pieces.filter(isRemoved);
  const ofPieces = new Set(piecesSince(0, proxy).flat());
  const own = countByMethod(removed.flat());
  const others = countByMethod(proxy.requests.filter((one) => one.arrivedAt >= from && !ofPieces.has(one)));
  const inRow = pieces
    .slice(1)
    .map(([next], at) => pieces[at]!.filter(({ arrivedAt }) => arrivedAt < next!.arrivedAt).length);
  const rounded = (count: number): string => `${Number((count * perDay).toPrecision(3))}`;
  return [
    ["requests in a row for a piece, at most", `${Math.max(...inRow)}`],
    ["pieces stored, and removed after a merge", `${pieces.length}, ${removed.length}`],
    ["pieces a day", rounded(pieces.length)],
    ...["PUT", "GET", "HEAD", "DELETE", "LIST"].map((method): Row => {
      const count = ((own.get(method) ?? 0) / removed.length) * pieces.length + (others.get(method) ?? 0);
      return [`${method} requests a day`, rounded(count)];
    }),
  ];
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
