import { messageOf, startTimer } from "@quorate/base";
import { hasSnapshotDigest } from "@quorate/etcd-data";
import { DEADLINE_EXCEEDED_STATUS, type GrpcAddress } from "@quorate/grpc";
import { Command } from "commander";
import { decodeMessage, etcdserverpb, grpcPathOf } from "@quorate/protocol";
import { OutputFile } from "../admin/export/output-file";
import { textLine } from "../output/output-format";
import { CommandError } from "../terminal/command-error";
import { interruptible } from "../terminal/interruption";
import type { EtcdctlFlags } from "./etcdctl-flags";
import { resolveEndpointAccess, SingleEndpoint, type EndpointAccess } from "./single-endpoint";

/** etcdctl's exit code for a snapshot that was not saved. */
const EXIT_NOT_SAVED = 5;

export function snapshotSaveCommand(): Command {
  return new Command("save")
    .description("save the data of one member in a file")
    .argument("<file>")
    .action(async (path: string, flags: EtcdctlFlags) => {
      const endpointAccess = await resolveEndpointAccess(flags);
      const [address, ...otherAddresses] = endpointAccess.addresses;
      if (otherAddresses.length > 0)
        throw new CommandError(
          `snapshot must be requested to one selected node, not multiple [${endpointAccess.addresses.map(({ text }) => text).join(" ")}]`,
          EXIT_NOT_SAVED,
        );
      // Saving a large snapshot takes long, so there is a deadline only if `--command-timeout` is set
      // explicitly.
      const hasDeadline = Boolean(flags.commandTimeout ?? process.env.ETCDCTL_COMMAND_TIMEOUT);
      try {
        await interruptible((signal) =>
          saveSnapshot(path, { address: address!, access: endpointAccess, hasDeadline, signal }),
        );
      } catch (cause) {
        throw new CommandError(
          `Cannot save a snapshot of ${address!.text}: ${messageOf(cause)}`,
          EXIT_NOT_SAVED,
          {
            cause,
          },
        );
      }
      process.stdout.write(textLine(`Snapshot saved at ${path}`));
    });
}

interface SnapshotSource {
  readonly address: GrpcAddress;
  /** The TLS settings, timeout and login for the connection. */
  readonly access: EndpointAccess;
  /** True if the download fails after `access.timeoutMs`. */
  readonly hasDeadline: boolean;
  readonly signal: AbortSignal;
}

async function saveSnapshot(
  path: string,
  { address, access, hasDeadline, signal }: SnapshotSource,
): Promise<number> {
  await using file = await OutputFile.create(path, { replace: true, argument: "file" });
  using endpoint = await SingleEndpoint.open(address, access);
  signal.throwIfAborted();
  let receivedBytes = 0;
  await new Promise<void>((resolve, reject) => {
    const timer = hasDeadline
      ? startTimer(access.timeoutMs, () => reject(new CommandError(DEADLINE_EXCEEDED_STATUS.message)))
      : undefined;
    signal.addEventListener("abort", () => reject(new CommandError("it was interrupted")));
    endpoint
      .receive(grpcPathOf("etcdserverpb.Maintenance/Snapshot"), (response) => {
        const { blob } = decodeMessage("SnapshotResponse", etcdserverpb.SnapshotResponse, response);
        receivedBytes += blob.length;
        return file.write(blob);
      })
      .finally(() => timer?.cancel())
      .then(resolve, reject);
  });
  if (!hasSnapshotDigest(receivedBytes)) throw new CommandError("it ends without its digest");
  await file.finish();
  return 0;
}
