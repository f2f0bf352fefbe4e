// These comparisons harm no cluster, so they share one. Each has an etcd of its own. They run in this order,
// because the first names early revisions.
import "./http-differential.shared";
import "./lock-election.shared";
import "./make-mirror.shared";
