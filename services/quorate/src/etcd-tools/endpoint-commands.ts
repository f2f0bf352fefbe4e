import { copyBytes, messageOf, utf8 } from "@quorate/base";
import { accessReasonOf } from "@quorate/client/internal";
import { GrpcCode, type GrpcAddress } from "@quorate/grpc";
import { Command, Option } from "commander";
import { decodeMessage, etcdserverpb, grpcPathOf } from "@quorate/protocol";
import { withClient } from "../connection/connection";
import { parseOutputFormat, textLine } from "../output/output-format";
import { CommandError } from "../terminal/command-error";
import {
  healthLine,
  renderHashes,
  renderHealth,
  renderStatuses,
  type EndpointResponse,
  type EndpointHealth,
} from "./endpoint-output";
import type { EtcdctlFlags } from "./etcdctl-flags";
import { OFFLINE_DEFRAG_MESSAGE } from "./unsupported-commands";
import { resolveEndpointAccess, EndpointError, SingleEndpoint, type EndpointAccess } from "./single-endpoint";
import { parseWholeNumber } from "../terminal/whole-number";

interface MemberFlags extends Omit<EtcdctlFlags, "cluster"> {
  /** True to call all members of the cluster, not only the members at `--endpoints`. */
  readonly cluster?: boolean;
  /** For `hashkv`: the revision up to which the keys are hashed. */
  readonly rev?: string;
}

/** `etcdctl endpoint health`, `status` and `hashkv`. */
export function endpointCommand(): Command {
  return new Command("endpoint")
    .description("show the health, status or hash of each member at --endpoints")
    .addCommand(
      perMemberCommand("health")
        .description("check that each member can read with a majority, and has no alarm")
        .action(printHealth),
    )
    .addCommand(
      perMemberCommand("status").description("show the status of each member").action(printStatuses),
    )
    .addCommand(
      perMemberCommand("hashkv")
        .description("show the hash of the keys of each member")
        .option("--rev <revision>", "hash up to this revision (the newest)")
        .action(printHashes),
    );
}

export function defragCommand(): Command {
  return perMemberCommand("defrag")
    .description("free the unused space of each member at --endpoints")
    .addOption(new Option("--data-dir <dir>").hideHelp())
    .action((flags: MemberFlags) => {
      if (flags.dataDir) throw new CommandError(OFFLINE_DEFRAG_MESSAGE);
      return defragment(flags);
    });
}

export async function defragment(flags: MemberFlags): Promise<void> {
  await callEachMember(
    flags,
    (addressText) => `defragment etcd member[${addressText}]`,
    async (endpoint, addressText) => {
      await endpoint.call(grpcPathOf("etcdserverpb.Maintenance/Defragment"));
      process.stdout.write(textLine(`Finished defragmenting etcd member[${addressText}]`));
    },
  );
}

function perMemberCommand(name: string): Command {
  return new Command(name).option("--cluster", "use the client URLs of all members");
}

async function printHealth(flags: MemberFlags): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  const endpointAccess = await resolveMemberEndpoints(flags);
  const results = await Promise.all(
    endpointAccess.addresses.map((address) => checkHealth(address, endpointAccess)),
  );
  if (format !== "simple") process.stdout.write(renderHealth(results, format));
  else
    for (const health of results)
      process[health.error === "" ? "stdout" : "stderr"].write(healthLine(health));
  if (results.some(({ error }) => error !== "")) throw new CommandError("unhealthy cluster");
}

async function checkHealth(address: GrpcAddress, endpointAccess: EndpointAccess): Promise<EndpointHealth> {
  const { RangeRequest, AlarmResponse, AlarmType } = etcdserverpb;
  const startedAt = performance.now();
  const toHealth = (error: string): EndpointHealth => ({
    endpoint: address.text,
    tookMs: performance.now() - startedAt,
    error,
  });
  try {
    using endpoint = await SingleEndpoint.open(address, endpointAccess);
    await endpoint
      .call(grpcPathOf("etcdserverpb.KV/Range"), RangeRequest.encode({ key: utf8("health") }).finish())
      .catch((error: unknown) => {
        // "Permission denied" also counts as healthy, because a member checks permissions only after a
        // majority has confirmed the read.
        if ((error as EndpointError).code !== GrpcCode.PERMISSION_DENIED) throw error;
      });
    const { alarms } = decodeMessage(
      "AlarmResponse",
      AlarmResponse,
      await endpoint.call(grpcPathOf("etcdserverpb.Maintenance/Alarm")),
    );
    const alarmNames = alarms.map(({ alarm }) => `${AlarmType[alarm ?? 0] ?? "UNKNOWN"} `);
    return toHealth(alarmNames.length === 0 ? "" : `Active Alarm(s): ${alarmNames.join("")}`);
  } catch (error) {
    return toHealth(messageOf(error));
  }
}

async function printStatuses(flags: MemberFlags): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  const statuses = await callEachMember(
    flags,
    (addressText) => `get the status of endpoint ${addressText}`,
    async (endpoint) =>
      decodeMessage(
        "StatusResponse",
        etcdserverpb.StatusResponse,
        await endpoint.call(grpcPathOf("etcdserverpb.Maintenance/Status")),
      ),
  );
  process.stdout.write(renderStatuses(statuses, format));
}

async function printHashes(flags: MemberFlags): Promise<void> {
  const { HashKVRequest, HashKVResponse } = etcdserverpb;
  const format = parseOutputFormat(flags.writeOut);
  const request = copyBytes(
    HashKVRequest.encode({ revision: parseWholeNumber("--rev", flags.rev ?? "0") }).finish(),
  );
  const hashes = await callEachMember(
    flags,
    (addressText) => `get the hash of endpoint ${addressText}`,
    async (endpoint) =>
      decodeMessage(
        "HashKVResponse",
        HashKVResponse,
        await endpoint.call(grpcPathOf("etcdserverpb.Maintenance/HashKV"), request),
      ),
  );
  process.stdout.write(renderHashes(hashes, format));
}

/**
 * Calls the members one after the other. If a call fails, the error is printed and the exit code is set, but
 * the remaining members are still called.
 */
async function callEachMember<T>(
  flags: MemberFlags,
  describeAction: (addressText: string) => string,
  call: (endpoint: SingleEndpoint, addressText: string) => Promise<T>,
): Promise<EndpointResponse<T>[]> {
  const endpointAccess = await resolveMemberEndpoints(flags);
  const responses: EndpointResponse<T>[] = [];
  let hasFailed = false;
  for (const address of endpointAccess.addresses) {
    try {
      using endpoint = await SingleEndpoint.open(address, endpointAccess);
      responses.push({ endpoint: address.text, response: await call(endpoint, address.text) });
    } catch (error) {
      if (!(error instanceof EndpointError)) throw error;
      if (accessReasonOf(error.failure) === "wrong-password")
        throw new CommandError(error.message, 1, { cause: error });
      process.stderr.write(textLine(`Failed to ${describeAction(address.text)} (${error.message})`));
      hasFailed = true;
    }
  }
  if (hasFailed) process.exitCode = 1;
  return responses;
}

async function resolveMemberEndpoints({ cluster, ...flags }: MemberFlags): Promise<EndpointAccess> {
  if (cluster !== true) return await resolveEndpointAccess(flags);
  const members = await withClient(flags, (client) => client.members());
  return await resolveEndpointAccess({
    ...flags,
    endpoints: members.flatMap(({ clientUrls }) => clientUrls).join(),
  });
}
