import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import { brokerHasUsers, type BrokerLoginInfo } from "@quorate/transport-nats";
import { QuorateError } from "../errors";

/** The fields of a NATS server's INFO message that show whether other clients could eavesdrop. */
export interface BrokerServerInfo extends BrokerLoginInfo {
  readonly server_name?: string | undefined;
  readonly cluster?: string | undefined;
}

/** Returns why a password or token must not be sent at the moment, or `undefined` if it may. */
export type PrivacyCheck = () => QuorateError | undefined;

/**
 * Returns an error if another client of the broker could read a password or token, or the response to a
 * login.
 *
 * @param hasOwnInbox Whether the connection logs in to the broker, and receives responses at the private
 *   inbox of its broker user.
 */
export function privacyError(
  broker: BrokerServerInfo | undefined,
  hasOwnInbox: boolean,
): QuorateError | undefined {
  // An application's connection has no server info while it reconnects.
  if (broker === undefined) return new QuorateError("UNAVAILABLE", "not connected to the broker", "definite");
  if (broker.server_name?.endsWith(PRIVATE_BROKER_SUFFIX) === true) return undefined;
  const hasUsers = brokerHasUsers(broker);
  if (hasUsers && hasOwnInbox) return undefined;
  const remedy = hasUsers
    ? "Log in to the broker with a secret of your own (credentialsFile, --broker-credentials), or use a client address (--endpoints). " +
      "A connection of your own also needs the inboxPrefix of its user: quorate.CLUSTER.inbox.USER"
    : `Give the broker users (quorate broker-config). If all its clients are trusted, end its server_name with ${PRIVATE_BROKER_SUFFIX}`;
  return new QuorateError(
    "FAILED_PRECONDITION",
    `Cannot send a password or token: other clients of this broker could hear it. ${remedy}`,
    "definite",
  );
}
