/**
 * Lets a member start at a new peer URL only if the member list has that URL, or if the operator says that
 * the member has moved.
 *
 * A member that has moved and a clone of it look the same: both are old data at a new address. If a clone
 * ran, it would take the place of an original that is down, or give up its own writes when the original's
 * cluster is recovered. Only the operator knows which case it is, and says so with `member update` or with
 * `--moved-from`. The flag names the former address. So if it stays in the settings and the member is cloned
 * later, it doesn't confirm the clone.
 */
import { abandonedPeerUrls, recordAfterMove, urlsToProbeForOtherClusters } from "../addresses";
import { connectAsPossibleClone } from "../brokers";
import type { StartInput } from "../inputs";
import { lastListenedUrls } from "../observations";
import { vacatedUrls, withAddresses, type Identity } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";

/**
 * Returns the next step in confirming a move.
 *
 * @returns `undefined` if the member has not moved, or if its move is confirmed and recorded.
 */
export function confirmMove(startInput: StartInput, identity: Identity): Step | undefined {
  if (!needsConfirmation(startInput, identity)) return undefined;
  const { flags, directory, responses, network } = startInput;
  const formerUrls = abandonedPeerUrls(startInput, identity);
  // The move is stored only once it is confirmed, so that a refused start leaves no trace.
  const movedRecord = recordAfterMove(startInput, identity) ?? directory.record;
  const confirmedRecord = withAddresses(movedRecord, { own: flags.peerUrls });
  // The warning says how to separate a copy. It is needless if the member list has the new address.
  if (flags.movedFrom !== undefined && haveCommonAddress(formerUrls, [flags.movedFrom]))
    return write(confirmedRecord, { kind: "moved", from: formerUrls });

  // If several members move at once, the cluster has no leader to ask. So the member first checks the member
  // list in its own data, which may have the new address already.
  if (network === undefined) {
    const { storedPeerUrls } = responses;
    if (storedPeerUrls === undefined) return ask({ about: "storedPeerUrls", self: identity.memberId });
    if (haveCommonAddress(storedPeerUrls, flags.peerUrls)) return write(confirmedRecord);
  }

  // The member list may have been updated while this member was down, so the member connects and asks the
  // cluster.
  const connectStep = connectAsPossibleClone(
    { ...startInput, directory: { ...directory, record: movedRecord } },
    identity,
  );
  if (connectStep !== undefined) return connectStep;
  if (responses.members === undefined) return ask({ about: "members" });
  const moveDetails = { from: formerUrls, movedId: identity.memberId };
  if (responses.members === "unconfirmed")
    return startInput.elapsedMs < flags.joinWaitMs
      ? wait({ kind: "move-unconfirmed", from: formerUrls })
      : refuse({ kind: "move-unconfirmed", ...moveDetails });
  const { clusterId, members } = responses.members;
  const ownListEntry = members.find(({ id }) => id === identity.memberId);
  const isNewAddressListed =
    clusterId === identity.clusterId &&
    ownListEntry !== undefined &&
    haveCommonAddress(ownListEntry.peerUrls, flags.peerUrls);
  return isNewAddressListed ? write(confirmedRecord) : refuse({ kind: "move-unlisted", ...moveDetails });
}

function needsConfirmation(startInput: StartInput, identity: Identity): boolean {
  const { record } = startInput.directory;
  const formerUrls = lastListenedUrls(startInput);
  if (
    abandonedPeerUrls(startInput, identity).length === 0 ||
    haveCommonAddress(formerUrls, startInput.flags.peerUrls)
  )
    return false;
  // A member that knows no other member needs no confirmation: even if it is a clone, it can't connect to its
  // original's cluster.
  const ownUrls = [...formerUrls, ...vacatedUrls(record.addresses)];
  return urlsToProbeForOtherClusters({ record, members: [] }).some((url) => !ownUrls.includes(url));
}

/**
 * Whether two lists of URLs have a host and port in common. The scheme is ignored, so that turning on TLS
 * doesn't count as moving to a new address.
 */
function haveCommonAddress(urls: readonly string[], otherUrls: readonly string[]): boolean {
  const addresses = otherUrls.map(withoutScheme);
  return urls.some((url) => addresses.includes(withoutScheme(url)));
}

function withoutScheme(url: string): string {
  return url.replace(/^\w+:\/\//, "");
}
