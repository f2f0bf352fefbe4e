import { resolve } from "node:path";
import { hideCredentials, messageOf } from "@quorate/base";
import { BrokerAccessError, BrokerClosedError, BrokerTlsError } from "@quorate/transport-nats";
import { CommandError } from "../terminal/command-error";
import { DATA_DIR_DEFAULT, readClusterFile } from "./cluster-file";
import { devClusterCommand, displayPath } from "./hints";
import type { ClusterAddress } from "./cluster-address";

/** Returns the error for a failed connection to a broker, with advice. */
export function brokerError(clusterAddress: ClusterAddress, cause: unknown): CommandError {
  if (cause instanceof BrokerAccessError) return new CommandError(`${cause.message}.`, 2, { cause });
  const errorOptions = { cause };
  const { code } = cause as { code?: unknown };
  if (
    code === "broker-refused" &&
    clusterAddress.flags.brokerCredentials === undefined &&
    !clusterAddress.servers.includes("@")
  )
    return new CommandError(
      `The broker at ${hideCredentials(clusterAddress.servers)} lets nobody in without a secret. Give --endpoints for a client address, ` +
        "--data-dir for a member on this machine, or --broker-credentials.",
      1,
      errorOptions,
    );
  const innerCause = (cause as Error).cause;
  if (
    code !== "broker-unreachable" ||
    innerCause instanceof BrokerTlsError ||
    innerCause instanceof BrokerClosedError
  )
    return new CommandError(`${messageOf(cause)}.`, 1, errorOptions);
  const shownServers = hideCredentials(clusterAddress.servers);
  if (clusterAddress.isDevelopment)
    return new CommandError(unreachableDevClusterMessage(clusterAddress, shownServers), 1, errorOptions);
  const servers = clusterAddress.servers.split(",");
  const hasEtcdClientPort = servers.some((url) => /:2379$/.test(url));
  const advice = hasEtcdClientPort
    ? "Port 2379 is usually a client address: give it with --endpoints."
    : "Start the broker, or correct --nats-url. To reach a member at its client address, give --endpoints HOST:2379.";
  return new CommandError(
    `No broker answers at ${shownServers}${causeSuffix(cause as Error)}. ${advice}`,
    1,
    errorOptions,
  );
}

function unreachableDevClusterMessage({ flags }: ClusterAddress, shownServers: string): string {
  const dataDir = resolve(flags.dataDir ?? DATA_DIR_DEFAULT);
  const clusterFile = readClusterFile(dataDir);
  const clusterDescription = `the development cluster in ${displayPath(dataDir)}`;
  if (clusterFile?.supervisor === undefined)
    return `Cannot reach ${clusterDescription}: it is stopped. Start it with \`${devClusterCommand(dataDir, "dev")}\`, or name another cluster: --endpoints HOST:2379, or --nats-url.`;
  const broker = clusterFile.processes.find(({ service }) => service === "nats-server");
  const remedy =
    broker === undefined
      ? "Start it again."
      : `Start it with \`${devClusterCommand(dataDir, `dev start ${broker.name}`)}\`.`;
  return `Cannot reach ${clusterDescription}: its broker doesn't answer at ${shownServers}. ${remedy}`;
}

/** Returns the error's cause as text to append to a message, or "" if the error has no cause. */
function causeSuffix({ cause }: Error): string {
  if (cause === undefined) return "";
  const { code } = cause as { code?: unknown };
  return code === "CONNECTION_REFUSED" ? ": nothing listens there" : `: ${messageOf(cause)}`;
}
