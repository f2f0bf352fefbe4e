// After a quorum loss: which copy becomes the cluster, what does that lose, and how is it done?
export * from "./in-place";
export * from "./loss-report";
export { computeLoss, type Loss } from "./losses";
export { mostUpToDateFirst } from "./rank-copies";
export {
  BACKUP_COPY_NAME,
  findSignOfLife,
  copyFieldsFromRecord,
  type SurveyedCopy,
  type SurveyGap,
  type KnownMember,
  type SignOfLife,
  type Survey,
} from "./survey";
export { buildSurvey, membersToQuery, withDisplayName, type SurveyResponse } from "./survey-responses";
