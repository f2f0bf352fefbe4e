import { rm } from "node:fs/promises";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { openBlobStore, type Manifest } from "@quorate/backup";
import { openState } from "@quorate/restore";

import { run } from "../harness/child-process";
import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../harness/object-storage";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import { targetAt } from "./backup-agent";
import { BucketProxy } from "./bucket-proxy";
import { DayOfPieces } from "./day-of-segments";
import { median } from "./figures";
import { textTable } from "./text-table";

const usage = `Restores a full backup alone, and with a day of continuous backup after it, from MinIO.

  --megabytes N    size of the store (500)
  --value-bytes N  (4096)
  --puts N         in each second of the day (1)
  --delay MS       is added to each request (40)
  --rounds N       (3)
  --program DIR    also measures another build of Quorate: the folder of its checkout; may be repeated`;

/** The longest chain of a day: so many backups of so many seconds each. */
const DAY = [
  { backups: 23, seconds: 3600 },
  { backups: 59, seconds: 60 },
  { backups: 59, seconds: 1 },
];

async function main(): Promise<void> {
  const number = (otherwise: number) => ({ type: "string", default: `${otherwise}` }) as const;
  const { values } = parseArgs({
    options: {
      ...{ megabytes: number(500), "value-bytes": number(4096), puts: number(1) },
      ...{ delay: number(40), rounds: number(3) },
      program: { type: "string", multiple: true, default: [] },
    },
  });
  const [megabytes = 0, valueBytes = 0, putsOfPiece = 0, rounds = 0] = (
    ["megabytes", "value-bytes", "puts", "rounds"] as const
  ).map((name) => {
    if (!(Number(values[name]) >= 1)) throw new TypeError(`--${name} needs a number from 1 on`);
    return Number(values[name]);
  });
  Object.assign(process.env, S3_CREDENTIALS);
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await temporaryDirectory("replay-bench"));
  const minio = stack.use(await startObjectStorage(MINIO));
  const proxy = stack.use(await BucketProxy.start(minio.endpoint, Number(values.delay)));
  const chain: Manifest[] = [];
  {
    await using state = await openState(join(directory.path, "source"));
    await using bucket = await openBlobStore(targetAt(minio.endpoint));
    const keys = Math.ceil((megabytes * 1e6) / valueBytes);
    const day = new DayOfPieces({ keys, valueBytes, putsOfPiece }, state.store, bucket);
    chain.push(await day.begin());
    for (const { backups, seconds } of DAY)
      for (let at = 0; at < backups; at += 1) chain.push(await day.add(seconds));
  }

  const restore = async (build: string | undefined, { id }: Manifest): Promise<number> => {
    const dataDir = join(directory.path, "restored");
    const begunAt = performance.now();
    const flags = ["--from", targetAt(proxy.url), "--backup", id, "--data-dir", dataDir];
    const words = ["--max-semi-space-size=8", serviceMain("quorate", build), "restore", ...flags];
    const { exitCode, stderr } = await run(nodeExecutable, words, { timeoutMs: 3_600_000 });
    if (exitCode !== 0) throw new Error(stderr);
    const seconds = (performance.now() - begunAt) / 1000;
    await rm(dataDir, { recursive: true });
    return seconds;
  };
  const builds = [undefined, ...values.program].map((build) => ({
    build,
    full: new Array<number>(),
    all: new Array<number>(),
  }));
  for (let round = 0; round < rounds; round += 1)
    for (const { build, full, all } of round % 2 === 0 ? builds : builds.toReversed()) {
      full.push(await restore(build, chain[0]!));
      all.push(await restore(build, chain.at(-1)!));
    }
  const fullBytes = chain[0]!.rowBytes;
  const allBytes = chain.reduce((sum, { rowBytes }) => sum + rowBytes, 0);
  const rows = builds.map(({ build = "this one", full, all }) => [
    build,
    ...[full, all].map((seconds) => median(seconds).toFixed(1)),
    median(
      all.map((seconds, at) => (seconds - full[at]!) / (allBytes - fullBytes) / (full[at]! / fullBytes)),
    ).toFixed(2),
  ]);
  const [fullMb, changedMb] = [fullBytes, allBytes - fullBytes].map((bytes) => (bytes / 1e6).toFixed(0));
  console.log(
    `${fullMb} MB, and ${changedMb} MB of changes in ${chain.length - 1} backups; medians of ${rounds} rounds\n`,
  );
  console.log(
    textTable(["build", "full backup, s", "with the changes, s", "time for a changed byte"], rows, ["build"]),
  );
}

main().catch((error: unknown) => {
  console.error(error instanceof TypeError ? `${error.message}\n\n${usage}` : error);
  process.exitCode = 1;
});
