import { hasMoreEntries, REQUEST_LISTS, type Lists } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import { definite, unknownOutcome, type RequestFailure } from "../../call/request-failure";
import { ENDED, type StreamCall, type StreamMethod } from "../../call/stream-method";

// What stands before all else that reads a request, even before the audit log and the check of the caller.

export interface FirstChecks {
  /** The most entries in all lists of a request. */
  readonly entriesMax: number;
  /** Gets an exception that reading a request has caused. That request ends, and the gateway serves on. */
  readonly metBug: (error: unknown) => void;
}

const BUG = "quorate: this request has met a bug of the server, whose log has the details";

/** Returns the failure for a request of this type with too many entries. */
export function tooManyEntries(type: string, entriesMax: number): RequestFailure {
  return type === "etcdserverpb.TxnRequest"
    ? definite("too-many-operations")
    : definite("message-too-large", `quorate: the lists of a request may have ${entriesMax} entries`);
}

/** @param type The full name of the request's message. */
export function checkedFirst(
  method: ApiMethod,
  type: string,
  { entriesMax, metBug }: FirstChecks,
  lists: Lists | undefined = REQUEST_LISTS[type],
): ApiMethod {
  return (request, context, done) => {
    if (lists !== undefined && hasMoreEntries(request, lists, entriesMax))
      return void done({ kind: "failed", failure: tooManyEntries(type, entriesMax) });
    let isAnswered = false;
    const answer: typeof done = (outcome) => {
      if (isAnswered) return;
      isAnswered = true;
      done(outcome);
    };
    try {
      return method(request, context, answer);
    } catch (error) {
      metBug(error);
      return void answer({ kind: "failed", failure: { ...unknownOutcome("internal"), detail: BUG } });
    }
  };
}

/** The same for each request of a stream. */
export function streamCheckedFirst(method: StreamMethod, type: string, checks: FirstChecks): StreamMethod {
  const { entriesMax, metBug } = checks;
  const lists = REQUEST_LISTS[type];
  return (context, sink) => {
    let call: StreamCall = ENDED;
    const abort = (failure: RequestFailure): void => {
      sink.end(failure);
      call.cancel();
    };
    const contain = (work: () => void): void => {
      try {
        work();
      } catch (error) {
        metBug(error);
        abort(definite("internal", BUG));
      }
    };
    contain(() => (call = method(context, sink)));
    return {
      receive: (request) => {
        if (lists !== undefined && hasMoreEntries(request, lists, entriesMax))
          abort(tooManyEntries(type, entriesMax));
        else contain(() => call.receive(request));
      },
      endOfRequests: () => contain(() => call.endOfRequests()),
      drained: () => call.drained(),
      cancel: () => call.cancel(),
    };
  };
}
