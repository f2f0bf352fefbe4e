import { randomBytes } from "node:crypto";
import { networkInterfaces } from "node:os";
import { systemClock, messageOf } from "@quorate/base";
import { PROCESS_FILES, type Logger } from "@quorate/telemetry";
import { DirectConnections, isEveryAddress, TcpChannels, type TcpChannelsOptions } from "@quorate/transport";
import { hasOneReceiver, isReplySubject } from "@quorate/wire";

const SECRET_BYTES = 24;

/** Hosts of a member that has peer URLs. Without them, the address counts from which it reaches its broker. */
export interface DirectHosts {
  readonly listen: string;
  readonly advertised: readonly string[];
  readonly isEncrypted: boolean;
}

/**
 * Returns the direct connections of a member.
 *
 * @param setting The value of `DIRECT_SETTINGS`.
 */
export function memberDirectWay(
  setting: string,
  hosts: DirectHosts | undefined,
  { logger }: { readonly logger: Pick<Logger, "warn"> },
): DirectConnections | undefined {
  if (setting === "off") return undefined;
  return over(directPlaces(setting, hosts), (error) =>
    logger.warn("cannot accept direct connections: messages go through the brokers", {
      reason: messageOf(error),
    }),
  );
}

/** Returns where a member listens, and what it tells others. @param setting "auto", a port, or a host and a port. */
export function directPlaces(setting: string, hosts: DirectHosts | undefined): TcpChannelsOptions {
  const [, host, port] = /^(?:(.*):)?(\d+)$/.exec(setting) ?? [];
  const given = host?.replace(/^\[|\]$/g, "");
  // Another address leads to this member through a firewall or a published port. Nobody can listen there.
  const listensThere = given !== undefined && (isEveryAddress(given) || isOwnAddress(given));
  return {
    listen: {
      host: listensThere ? given : hosts?.listen,
      port: Number(port ?? 0),
      isEncrypted: hosts?.isEncrypted,
    },
    advertisedHosts: given === undefined || isEveryAddress(given) ? hosts?.advertised : [given],
  };
}

function isOwnAddress(host: string): boolean {
  return Object.values(networkInterfaces()).some((own) => own?.some(({ address }) => address === host));
}

/** Returns the direct connections of a service that only connects to members. */
export function clientDirectWay(): DirectConnections {
  return over({ listen: undefined }, () => undefined);
}

function over(options: TcpChannelsOptions, cannotListen: (error: Error) => void): DirectConnections {
  return new DirectConnections(
    { hasOneReceiver, acceptsReply: isReplySubject },
    {
      channels: new TcpChannels(options, {
        cannotListen,
        admit: (socket) => PROCESS_FILES.admit(socket, "monitoring"),
      }),
      clock: systemClock,
      drawSecret: () => randomBytes(SECRET_BYTES).toString("base64url"),
    },
  );
}
