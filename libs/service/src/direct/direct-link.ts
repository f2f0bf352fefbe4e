import { randomBytes } from "node:crypto";
import { networkInterfaces } from "node:os";
import { systemClock, messageOf } from "@quorate/base";
import { FILE_DESCRIPTORS, type Logger } from "@quorate/telemetry";
import {
  DirectConnections,
  isWildcardAddress,
  TcpChannels,
  type TcpChannelsOptions,
} from "@quorate/transport";
import { hasOneReceiver, isAllowedReplySubject } from "@quorate/wire";

/** The length of the random secrets for direct connections. */
const SECRET_BYTES = 24;

/**
 * The hosts for a member's direct connections: the one that it listens on, and those that it advertises. They
 * come from the member's peer URLs. A member without peer URLs uses the local address of its broker
 * connection instead.
 */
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
export function createMemberDirectLink(
  setting: string,
  hosts: DirectHosts | undefined,
  { logger }: { readonly logger: Pick<Logger, "warn"> },
): DirectConnections | undefined {
  if (setting === "off") return undefined;
  return createDirectConnections(directLinkAddresses(setting, hosts), (error) =>
    logger.warn("cannot accept direct connections: messages go through the brokers", {
      reason: messageOf(error),
    }),
  );
}

/**
 * Returns the address on which a member listens for direct connections, and the hosts that it advertises.
 *
 * @param setting "auto", a port, or a host and a port.
 */
export function directLinkAddresses(setting: string, hosts: DirectHosts | undefined): TcpChannelsOptions {
  const [, host, port] = /^(?:(.*):)?(\d+)$/.exec(setting) ?? [];
  const configuredHost = host?.replace(/^\[|\]$/g, "");
  // The configured address may not be local, if it reaches this member through NAT or a published port. Such
  // an address is advertised, but can't be bound.
  const canBind =
    configuredHost !== undefined && (isWildcardAddress(configuredHost) || isOwnAddress(configuredHost));
  return {
    listen: {
      host: canBind ? configuredHost : hosts?.listen,
      port: Number(port ?? 0),
      isEncrypted: hosts?.isEncrypted,
    },
    advertisedHosts:
      configuredHost === undefined || isWildcardAddress(configuredHost)
        ? hosts?.advertised
        : [configuredHost],
  };
}

function isOwnAddress(host: string): boolean {
  return Object.values(networkInterfaces()).some((addresses) =>
    addresses?.some(({ address }) => address === host),
  );
}

/** Returns the direct connections of a service that only connects to members. */
export function createClientDirectLink(): DirectConnections {
  return createDirectConnections({ listen: undefined }, () => undefined);
}

function createDirectConnections(
  options: TcpChannelsOptions,
  onListenError: (error: Error) => void,
): DirectConnections {
  return new DirectConnections(
    { hasOneReceiver, acceptsReply: isAllowedReplySubject },
    {
      channels: new TcpChannels(options, {
        cannotListen: onListenError,
        admit: (socket) => FILE_DESCRIPTORS.admit(socket, "monitoring"),
      }),
      clock: systemClock,
      randomSecret: () => randomBytes(SECRET_BYTES).toString("base64url"),
    },
  );
}
