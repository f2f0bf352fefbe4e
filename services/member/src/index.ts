export { localNatsUrl, NATS_PORTS } from "./broker/nats-port";
export { isUsableUrl } from "./broker/peer-tracker";
export { validityFinding } from "./check/certificates";
export {
  gatewayCheckPlan,
  memberCheckPlan,
  nodeCheckPlan,
  serviceCheckPlan,
  type CheckPlan,
} from "./check/check-plan";
export { checkClocks } from "./check/clocks";
export { runChecks } from "./check/run-checks";
export { SHIPPED_VERSIONS, oldProgramAdvice } from "./check/versions";
export { fenceOffEtcd } from "./data-directory/etcd-fence";
export {
  defaultDirectories,
  localCredentials,
  memberLogin,
  type MemberUser,
} from "./data-directory/member-login";
export { parseBrokerName } from "./joining/broker-names";
export { checkInitialMembers } from "./options/initial-member-check";
export { goBoolean, goDurationMs } from "./options/go-values";
export { parseMemberOptions } from "./options/member-options";
export { natsWeaknesses } from "./options/nats-access";
export { runMember } from "./run-member";
export { checkTakeover } from "./check/check-takeover";
export { becomeUserOfEtcd } from "./takeover/etcd-user";
export { prepareTakeover } from "./takeover/prepare";
export { lockHolder } from "./data-directory/lock-holder";
export { becomeUser, ownerOf, type Owner } from "./data-directory/owner";
export {
  applyRestoreIntent,
  readRestoreIntent,
  removeRestoreIntent,
  stageRecovery,
  stageRecoveryFrom,
  writeRestoreIntent,
  type RestoreRecoveryIntent,
} from "./recovery/recovery-intent";
export { decodeRetiredCopy, RETIRED_COPY } from "./recovery/retired-copy";
export { hasRestoreMarker } from "./takeover/restore-marker";
export { KEEP_REVISIONS_FILE } from "./takeover/restored-directory";
export { isEtcdFencedOff } from "./data-directory/etcd-fence";
