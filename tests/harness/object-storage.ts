import { rm } from "node:fs/promises";
import { join } from "node:path";

import { CreateBucketCommand, HeadBucketCommand, S3Client } from "@aws-sdk/client-s3";

import { eventually } from "./eventually";
import { ManagedProcess } from "./managed-process";
import { freePorts } from "./ports";
import { temporaryDirectory } from "./temporary-directory";

const ACCESS_KEY = "quorate-tests";
const SECRET_KEY = "not-much-of-a-secret";
export const S3_CREDENTIALS = {
  AWS_ACCESS_KEY_ID: ACCESS_KEY,
  AWS_SECRET_ACCESS_KEY: SECRET_KEY,
  AWS_EC2_METADATA_DISABLED: "true",
};

export interface ObjectStorageProgram {
  readonly program: string;
  readonly ports: number;
  /** Returns the command line. The first port is for S3. */
  arguments(directory: string, ports: readonly number[]): readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /**
   * True if the server lists multipart uploads by full name only, so that no prefix finds them. It removes
   * old ones itself after a day.
   */
  readonly hidesUploads?: true;
}

export const MINIO: ObjectStorageProgram = {
  program: "minio",
  ports: 2,
  arguments: (directory, [port, console]) => [
    ...["server", "--address", `127.0.0.1:${port}`, "--console-address", `127.0.0.1:${console}`, directory],
  ],
  environment: { MINIO_ROOT_USER: ACCESS_KEY, MINIO_ROOT_PASSWORD: SECRET_KEY, MINIO_BROWSER: "off" },
  hidesUploads: true,
};

export const SEAWEEDFS: ObjectStorageProgram = {
  program: "weed",
  ports: 8,
  arguments: (directory, [s3, s3Grpc, master, masterGrpc, volume, volumeGrpc, filer, filerGrpc]) => [
    ...["server", `-dir=${directory}`, "-ip=127.0.0.1", "-master.volumeSizeLimitMB=64", "-volume.max=20"],
    ...["-s3", `-s3.port=${s3}`, `-s3.port.grpc=${s3Grpc}`, `-master.port=${master}`],
    ...[`-master.port.grpc=${masterGrpc}`, `-volume.port=${volume}`],
    ...[`-volume.port.grpc=${volumeGrpc}`, `-filer.port=${filer}`],
    `-filer.port.grpc=${filerGrpc}`,
  ],
  environment: S3_CREDENTIALS,
};

export interface ObjectStorage extends AsyncDisposable {
  readonly endpoint: string;
  readonly client: S3Client;
}

/** Starts an S3 server with the bucket `backups`. */
export async function startObjectStorage(server: ObjectStorageProgram): Promise<ObjectStorage> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await temporaryDirectory(server.program));
  const ports = await freePorts(server.ports);
  const endpoint = `http://127.0.0.1:${ports[0]}`;
  const running = new ManagedProcess({
    command: [server.program, ...server.arguments(directory.path, ports)],
    logPath: join(directory.path, "log"),
    environment: { ...server.environment, HOME: directory.path, TMPDIR: directory.path },
  });
  stack.defer(async () => {
    await running.kill();
    // SeaweedFS ignores TMPDIR for its sockets, and removes them only if it gets ten seconds to end.
    for (const port of ports) {
      for (const part of ["s3", "s3-grpc", "master-grpc", "volume-grpc", "filer", "filer-grpc"])
        await rm(`/tmp/seaweedfs-${part}-${port}.sock`, { force: true });
    }
  });
  running.start();
  const client = new S3Client({
    endpoint,
    region: "us-east-1",
    forcePathStyle: true,
    credentials: { accessKeyId: ACCESS_KEY, secretAccessKey: SECRET_KEY },
    requestChecksumCalculation: "WHEN_REQUIRED",
  });
  stack.defer(() => client.destroy());
  await eventually("a bucket to be made", { withinMs: 60_000, everyMs: 200 }, async () => {
    await client.send(new CreateBucketCommand({ Bucket: "backups" })).catch(() => undefined);
    return client.send(new HeadBucketCommand({ Bucket: "backups" })).then(
      () => true,
      () => false,
    );
  });
  const owned = stack.move();
  return { endpoint, client, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
