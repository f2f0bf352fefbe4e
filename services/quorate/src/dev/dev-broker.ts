import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "@quorate/base";
import { DEVELOPMENT_BROKER } from "@quorate/inspection";
import { brokerConfig, formatDevelopmentUsers, keepOrWriteCredentials, NatsProxy } from "@quorate/broker";
import type { PortReservations } from "@quorate/programs";
import { CommandError } from "../terminal/command-error";
import { localNatsUrl } from "@quorate/member";
import { openFilesMax, SILENT_LOGGER } from "@quorate/telemetry";
import { brokerConfigPath, serviceCredentialsPath } from "../connection/cluster-file";

export interface DevBrokerOptions {
  readonly cluster: string;
  readonly dataDir: string;
  /** Where applications connect: `nats://HOST:PORT`. */
  readonly url: string;
  /** True if every client may use every NATS subject (`--open-broker`). */
  readonly isOpen: boolean;
}

/** How the services of a development cluster connect to its broker. */
export interface DevBroker extends Disposable {
  readonly url: string;
  /** The file with the secret that the services log in with, if the broker requires a login. */
  readonly credentials?: string;
}

/**
 * Writes the broker's configuration, and starts the NATS proxy through which applications connect to the
 * broker.
 *
 * @param ports Chooses a port for the broker, and keeps that port reserved until the broker listens on it.
 */
export async function prepareDevBroker(
  options: DevBrokerOptions,
  ports: PortReservations,
): Promise<DevBroker> {
  const { cluster, dataDir, url, isOpen } = options;
  if (isOpen) {
    writeBrokerConfig(dataDir, url);
    return { url, [Symbol.dispose]: () => undefined };
  }
  const brokerUrl = localNatsUrl(await ports.choose("127.0.0.1", []));
  const credentialsPath = serviceCredentialsPath(dataDir);
  const servicePublicKey = keepOrWriteCredentials(credentialsPath);
  // The proxy lets an application connect to the development broker with the same login that it uses in
  // production.
  const proxy = new NatsProxy(
    { url, brokerUrl, tls: undefined, sharesInboxes: false, onlyKey: servicePublicKey },
    { logger: SILENT_LOGGER },
  );
  writeBrokerConfig(dataDir, brokerUrl, formatDevelopmentUsers(cluster, servicePublicKey, proxy.password));
  await proxy.listen().catch((cause: unknown) => {
    throw new CommandError(messageOf(cause), 1, { cause });
  });
  return { url: brokerUrl, credentials: credentialsPath, [Symbol.dispose]: () => proxy.close() };
}

function writeBrokerConfig(dataDir: string, listenUrl: string, usersConfig?: string): void {
  const path = brokerConfigPath(dataDir);
  mkdirSync(dirname(path), { recursive: true });
  // Remove the old file, because writing to an existing file wouldn't change its permissions.
  rmSync(path, { force: true });
  writeFileSync(
    path,
    brokerConfig({ name: DEVELOPMENT_BROKER, listenUrl, users: usersConfig, filesMax: openFilesMax() }),
    {
      mode: 0o600,
    },
  );
}
