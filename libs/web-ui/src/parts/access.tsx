import { keyLabel } from "@quorate/inspection";
import { createContext, type ComponentChildren, type VNode } from "preact";
import { useContext } from "preact/hooks";
import { session } from "../gateway/requests";
import { readRights, type Rights } from "../gateway/rights";
import { polled, useLive, type Live } from "../loading";
import { isCovered, namedRanges, type KeyRange, type NamedRange } from "../values/key-ranges";
import { linkTo, type ViewRoute } from "../values/view-route";
import { Loaded } from "./loaded";

const RIGHTS = polled(readRights, { everyMs: 30_000, needs: "gateway" });

export const RightsContext = createContext<Live<Rights>>({});

/** Follows the user's rights, for {@link RightsContext}. */
export function useRightsSource(): Live<Rights> {
  return useLive(RIGHTS, [session.user]);
}

/**
 * Renders its children once the user's rights are loaded. Stale rights will do, because the members check
 * each request.
 */
export function WithRights({
  children,
}: {
  readonly children: (rights: Rights) => ComponentChildren;
}): VNode {
  const rights = useContext(RightsContext);
  return (
    <Loaded live={rights.value ? { value: rights.value } : rights} to="read your roles">
      {children}
    </Loaded>
  );
}

/**
 * Shows its children if the user may read all of a range. Otherwise it sends no request, and lists the ranges
 * that the user may read.
 */
export function IfReadable({
  range,
  routeForPrefix = (prefix) => ({ view: "keys", prefix }),
  children,
}: {
  readonly range: KeyRange;
  /** Returns the route to which a listed prefix links. Default: its keys. */
  readonly routeForPrefix?: (prefix: string) => ViewRoute;
  readonly children: ComponentChildren;
}): VNode {
  const renderRange = (namedRange: NamedRange): ComponentChildren => {
    const label = keyLabel(namedRange.name);
    if (namedRange.kind === "range")
      return `the keys from ${label}${namedRange.end === undefined ? " on" : ` to before ${keyLabel(namedRange.end)}`}, each by its name`;
    return (
      <a
        href={linkTo(
          namedRange.kind === "key"
            ? { view: "keys", key: namedRange.name }
            : routeForPrefix(namedRange.name),
        )}
      >
        {label}
      </a>
    );
  };
  return (
    <WithRights>
      {({ readable, granted }) => {
        if (isCovered(range, readable)) return children;
        if (granted.length === 0) return <p>Your roles may not read any key.</p>;
        return (
          <>
            <p>Your roles may read only:</p>
            <ul>
              {namedRanges(granted).map((namedRange) => (
                <li>{renderRange(namedRange)}</li>
              ))}
            </ul>
          </>
        );
      }}
    </WithRights>
  );
}
