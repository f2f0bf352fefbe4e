// The web UI's router. The URL's hash is the only place that stores what a view shows. Two settings are
// deliberately kept out of the URL, so that a link can't turn them on: whether editing is allowed, and
// whether a Kubernetes Secret's data are shown.
import { ObservableValue, useObservable } from "./observable-value";
import { linkTo, parseRoute, type ViewRoute } from "./values/view-route";

const currentRoute = new ObservableValue(parseRoute(location.hash));
addEventListener("hashchange", syncFromHash);

export function useRoute(): ViewRoute {
  return useObservable(currentRoute);
}

/** Navigates to a route, and adds an entry to the browser's history. */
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
