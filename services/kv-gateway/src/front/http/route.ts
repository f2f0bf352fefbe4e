import type { FailureListener } from "../grpc/call";
import type { CallMeters } from "../../middleware/metrics/call-meters";
import type { IncompleteRequests } from "../../middleware/limits/incomplete-requests";
import type { BodyLimits } from "./request-body";

/** The dependencies of all routes. */
export interface RouteDependencies {
  readonly failed: FailureListener;
  readonly meters: CallMeters;
  readonly limits: BodyLimits;
  /** The largest request once it is encoded. */
  readonly messageBytesMax: number;
  readonly incomplete: IncompleteRequests;
}
