# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables
# How install.sh brings the images to the nodes.

# Sets registry, which is empty for a local cluster, and destination, which is for the user.
choose_delivery() {
  registry=${REGISTRY-$(release_registry)}
  registry=${registry%/}
  if [ -n "$registry" ]; then
    check_registry
    choose_pusher
    destination="pushed to $registry"
    return
  fi
  find_local_cluster
  destination="loaded into the $loader cluster $cluster"
  if [ -z "$loader" ]; then
    problem "missing: REGISTRY, because the nodes of the context $context cannot get images" \
      "from this machine directly. Name a registry that they can pull from:" \
      "make install REGISTRY=registry.example.com"
    explain_desktop_cluster
  elif [ "$loader" = docker ]; then
    destination="kept in Docker, on which the node runs"
  elif ! has "$loader"; then
    problem "missing: $loader, to load the images. Install it, or set REGISTRY."
  elif ! loader_knows_cluster; then
    problem "$loader finds no cluster $cluster on this machine. Start it, or set REGISTRY."
    explain_desktop_cluster
  fi
}

# Says how the cluster of a desktop application could do without a registry.
explain_desktop_cluster() {
  case $context in
    docker-desktop | rancher-desktop | orbstack | colima | colima-*) ;;
    *) return 0 ;;
  esac
  if nodes_use_docker; then
    echo "Or let docker reach the engine of $context: see docker context ls, and DOCKER_HOST."
  else
    echo "Or let the cluster run on Docker instead of containerd: choose kubeadm in Docker Desktop," \
      "dockerd in Rancher Desktop, or --runtime docker in colima."
  fi >&2
}

# A name without a host would mean Docker Hub. The error omits the value, which may hold a password.
check_registry() {
  local form='^(localhost|[a-z0-9-]+([.:][a-z0-9-]+)+)(/[a-z0-9._-]+)*$'
  [[ $registry =~ $form ]] ||
    problem "REGISTRY must be a host and an optional path in lower case, such as ghcr.io/team."
  case $registry in
    docker.io | *.docker.io) problem "REGISTRY needs your account, as in docker.io/team." ;;
  esac
}

choose_pusher() {
  if [ "$builder" != cargo ]; then
    pusher=$builder
  elif has skopeo; then
    pusher=skopeo
  else
    pusher=$(running_engine) ||
      problem "missing: skopeo, or a running Docker or Podman, to push the images"
  fi
}

push() { # IMAGE ARCHIVE
  local plain=
  # Docker needs no TLS for a registry on this machine, so the others get the same rule.
  case $pusher/$registry in
    skopeo/localhost:* | skopeo/127.0.0.1:*) plain=--dest-tls-verify=false ;;
    podman/localhost:* | podman/127.0.0.1:*) plain=--tls-verify=false ;;
  esac
  if [ "$pusher" = skopeo ]; then
    skopeo copy ${plain:+"$plain"} "oci-archive:$2" "docker://$1"
  else
    [ "$builder" != cargo ] || "$pusher" load --input "$2" || return
    "$pusher" push ${plain:+"$plain"} "$1"
  fi
}

# An archive works whichever engine runs the cluster.
load() { # IMAGE ARCHIVE
  [ "$builder/$loader" != docker/docker ] || return 0
  if [ "$builder" != cargo ]; then
    mkdir -p target/images
    rm -f "$2" # Podman does not overwrite it.
    "$builder" save --output "$2" "$1"
  fi
  case $loader in
    kind) kind load image-archive "$2" --name "$cluster" ;;
    minikube) minikube image load "$2" --profile "$cluster" ;;
    k3d) k3d image import "$2" --cluster "$cluster" ;;
    docker) docker load --input "$2" ;;
  esac
}

deliver() { # PART
  local image archive=target/images/quorate-$1.tar
  image=$(image_of "$1")
  if [ -z "$registry" ]; then
    load "$image" "$archive"
  elif ! push "$image" "$archive"; then
    fail "$image was not pushed. Check REGISTRY, or run: $pusher login ${registry%%/*}." \
      "The next make install reuses this build."
  fi
}
