// The router. The URL's hash is the only store of what a view shows. Two things stay out of it on purpose, so
// that a link can't turn them on: whether editing is allowed, and whether a Secret's data are shown.
import { ObservableValue, useObservable } from "./observable-value";
import { linkTo, parseRoute, type ViewRoute } from "./values/view-route";

const currentRoute = new ObservableValue(parseRoute(location.hash));
addEventListener("hashchange", syncFromHash);

export function useRoute(): ViewRoute {
  return useObservable(currentRoute);
}

/** Navigates to a route. The back button returns to the current one. */
export function goTo(route: ViewRoute): void {
  location.hash = linkTo(route);
  syncFromHash();
}

/** Replaces the current route without a new history entry, for a detail such as an expanded directory. */
export function replaceRoute(route: ViewRoute): void {
  history.replaceState(null, "", linkTo(route));
  syncFromHash();
}

function syncFromHash(): void {
  currentRoute.set(parseRoute(location.hash));
}
