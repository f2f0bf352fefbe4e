import { hasMoreEntries, REQUEST_LISTS, type ListFields } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import { definiteFailure, unknownOutcome, type RequestFailure } from "../../call/request-failure";
import { ENDED_STREAM_CALL, type StreamCall, type StreamMethod } from "../../call/stream-method";

// The checks that run before anything else reads a request, even before the audit log and authentication.

export interface FirstChecks {
  /** The maximum total number of entries in all repeated fields of a request. */
  readonly entriesMax: number;
  /**
   * Called with an unexpected exception that occurs while a request is decoded. That request fails, and the
   * gateway keeps serving.
   */
  readonly onBug: (error: unknown) => void;
}

const BUG_MESSAGE = "quorate: this request has met a bug of the server, whose log has the details";

/** Returns the failure for a request of this type with too many entries. */
export function tooManyEntries(requestTypeName: string, entriesMax: number): RequestFailure {
  return requestTypeName === "etcdserverpb.TxnRequest"
    ? definiteFailure("too-many-operations")
    : definiteFailure("message-too-large", `quorate: the lists of a request may have ${entriesMax} entries`);
}

/**
 * Wraps a method with the checks that run before anything else. The wrapper limits the number of list entries
 * in a request, and turns an unexpected exception into a failure of that request.
 *
 * @param requestTypeName The full name of the request's message.
 */
export function withFirstChecks(
  method: ApiMethod,
  requestTypeName: string,
  { entriesMax, onBug }: FirstChecks,
  listFields: ListFields | undefined = REQUEST_LISTS[requestTypeName],
): ApiMethod {
  return (request, context, done) => {
    if (listFields !== undefined && hasMoreEntries(request, listFields, entriesMax))
      return void done({ kind: "failed", failure: tooManyEntries(requestTypeName, entriesMax) });
    let hasResponded = false;
    const respondOnce: typeof done = (outcome) => {
      if (hasResponded) return;
      hasResponded = true;
      done(outcome);
    };
    try {
      return method(request, context, respondOnce);
    } catch (error) {
      onBug(error);
      return void respondOnce({
        kind: "failed",
        failure: { ...unknownOutcome("internal"), detail: BUG_MESSAGE },
      });
    }
  };
}

/** Wraps a stream method so that each of its requests passes the first checks. */
export function streamWithFirstChecks(
  method: StreamMethod,
  requestTypeName: string,
  checks: FirstChecks,
): StreamMethod {
  const { entriesMax, onBug } = checks;
  const listFields = REQUEST_LISTS[requestTypeName];
  return (context, sink) => {
    let call: StreamCall = ENDED_STREAM_CALL;
    const abort = (failure: RequestFailure): void => {
      sink.end(failure);
      call.cancel();
    };
    const runCatchingBugs = (work: () => void): void => {
      try {
        work();
      } catch (error) {
        onBug(error);
        abort(definiteFailure("internal", BUG_MESSAGE));
      }
    };
    runCatchingBugs(() => (call = method(context, sink)));
    return {
      receive: (request) => {
        if (listFields !== undefined && hasMoreEntries(request, listFields, entriesMax))
          abort(tooManyEntries(requestTypeName, entriesMax));
        else runCatchingBugs(() => call.receive(request));
      },
      endOfRequests: () => runCatchingBugs(() => call.endOfRequests()),
      drained: () => call.drained(),
      cancel: () => call.cancel(),
    };
  };
}
