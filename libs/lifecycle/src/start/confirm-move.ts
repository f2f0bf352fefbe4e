/**
 * Data start at a new peer URL only if the member list has that URL, or if the operator says that the member has moved.
 *
 * Data at a new address are either a member that has moved or a clone of it, and they look the same. A clone that ran would take the place
 * of an original that is down, or give up its own writes when the original's cluster is recovered. Only the operator knows which it is, and
 * says so with `member update` or with `--moved-from`. The flag names the former address, so it has no effect if it stays in the settings
 * and these are cloned later.
 */
import { leftUrls, watchedUrls } from "../addresses";
import { connectAs } from "../brokers";
import type { Facts } from "../facts";
import { greetingsQuestion, lastListenedUrls } from "../observations";
import { vacatedUrls, withAddresses, type Identity } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";

/** @returns `undefined` if the member has not moved, or if its move is confirmed and recorded. */
export function confirmMove(facts: Facts, identity: Identity): Step | undefined {
  if (!needsConfirmation(facts, identity)) return undefined;
  const { flags, folder, heard, network } = facts;
  const from = leftUrls(facts, identity);
  const isListed = ({ peerUrls }: { readonly peerUrls: readonly string[] }): boolean =>
    shareAddress(peerUrls, flags.peerUrls);
  const confirmed = write(withAddresses(folder.record, { own: flags.peerUrls }), { kind: "moved", from });
  if (flags.movedFrom !== undefined && shareAddress(from, [flags.movedFrom])) return confirmed;

  // If several members move at once, the cluster has no leader to ask. Their own data have the updated list.
  if (network === undefined) {
    if (heard.voters === undefined) return ask({ about: "voters" });
    if (heard.voters.some((voter) => voter.name === identity.name && isListed(voter))) return confirmed;
  }

  // The list may have been updated while this member was down.
  if (heard.greetings === undefined) return ask(greetingsQuestion(facts, identity));
  const connection = connectAs(facts, identity);
  if (connection !== undefined) return connection;
  if (heard.members === undefined) return ask({ about: "members" });
  const move = { from, movedId: identity.memberId };
  if (heard.members === "unconfirmed")
    return facts.elapsedMs < flags.joinWaitMs
      ? wait({ kind: "move-unconfirmed", from })
      : refuse({ kind: "move-unconfirmed", ...move });
  const { clusterId, members } = heard.members;
  const self = members.find(({ id }) => id === identity.memberId);
  const isUpdated = clusterId === identity.clusterId && self !== undefined && isListed(self);
  return isUpdated ? confirmed : refuse({ kind: "move-unlisted", ...move });
}

function needsConfirmation(facts: Facts, identity: Identity): boolean {
  const { record } = facts.folder;
  const formerUrls = lastListenedUrls(facts);
  if (leftUrls(facts, identity).length === 0 || shareAddress(formerUrls, facts.flags.peerUrls)) return false;
  // The clone of a member that knows no other member meets nobody.
  const ownUrls = [...formerUrls, ...vacatedUrls(record.addresses)];
  return watchedUrls({ record, members: [] }).some((url) => !ownUrls.includes(url));
}

/** Whether two lists of URLs have a host and port in common. A member that only turns TLS on has not moved. */
function shareAddress(some: readonly string[], others: readonly string[]): boolean {
  const addresses = others.map(withoutScheme);
  return some.some((url) => addresses.includes(withoutScheme(url)));
}

function withoutScheme(url: string): string {
  return url.replace(/^\w+:\/\//, "");
}
