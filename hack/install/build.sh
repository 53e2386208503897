# shellcheck shell=bash disable=SC2154 # the other parts of install.sh set its variables
# How install.sh builds the plugin and the images.

PLUGIN_ROOT=${CARGO_INSTALL_ROOT:-${CARGO_HOME:-$HOME/.cargo}}
PLUGIN=$PLUGIN_ROOT/bin/kubectl-quorate

need_compilers() {
  { has cargo && cargo --version >/dev/null; } ||
    problem "missing: cargo. Install Rust with https://rustup.rs"
  cc --version >/dev/null 2>&1 ||
    problem "missing: cc (Debian: apt-get install gcc libc6-dev, macOS: xcode-select --install)"
}

links_statically() {
  [ "$(uname -s)" = Linux ] && has flock && has readelf && [ -e "$(cc -print-file-name=libc.a)" ]
}

is_like_the_nodes() {
  case $(uname -s)/$(uname -m)/$architecture in
    Linux/x86_64/amd64 | Linux/aarch64/arm64) ;;
    *) return 1 ;;
  esac
}

running_engine() {
  local engine
  for engine in ${ENGINE:-docker podman}; do
    if "$engine" info >/dev/null 2>&1; then
      echo "$engine"
      return
    fi
  done
  return 1
}

# Sets builder to cargo, docker or podman. With cargo, the plugin shares the images' libraries.
choose_builder() {
  case ${ENGINE:-} in
    '' | docker | podman) ;;
    *) fail "ENGINE is $ENGINE, but must be docker or podman." ;;
  esac
  if [ -z "${ENGINE:-}" ] && is_like_the_nodes && links_statically; then
    builder=cargo
  elif builder=$(running_engine); then
    [ "$builder" != docker ] || docker buildx version >/dev/null 2>&1 ||
      problem "missing: Docker's plugin buildx (Debian and Homebrew: docker-buildx)"
  elif [ -z "${ENGINE:-}" ] && is_like_the_nodes; then
    problem "missing: libc.a, flock or readelf (Debian: libc6-dev, util-linux and binutils," \
      "Fedora: glibc-static). A running Docker or Podman would do instead."
  else
    problem "missing: a running ${ENGINE:-Docker or Podman}, to build for linux/$architecture"
  fi
}

# Prints the bytes of memory of the machine that compiles the images.
builder_memory() {
  case $builder in
    cargo) awk '/^MemTotal:/ {printf "%.0f", $2 * 1024}' /proc/meminfo ;;
    docker) docker info --format '{{.MemTotal}}' ;;
    podman) podman info --format '{{.Host.MemTotal}}' ;;
  esac
}

# This is no error, because swap may make up for it. A machine of 4 GiB reports a little less.
warn_of_little_memory() {
  local bytes cure="Add swap"
  bytes=$(builder_memory 2>/dev/null) || return 0
  [[ $bytes =~ ^[0-9]+$ ]] && [ $((bytes >> 20)) -lt 3600 ] || return 0
  [ "$builder" = cargo ] || cure="Give its virtual machine 4 GiB or more"
  echo "Warning: $builder has $((bytes >> 20)) MiB of memory, so the compiler may be killed. $cure." >&2
}

# Prints what decides the content of the images, apart from the commit.
build_inputs() {
  local sources=(Cargo.toml Cargo.lock crds libs operator sidecar hack/{install,release})
  echo "$PROFILE $architecture"
  git diff-index --binary HEAD -- "${sources[@]}"
  git ls-files --others --exclude-standard -- "${sources[@]}" | git hash-object --stdin-paths
}

# Sets version, tag and prefix. Other code gets another tag, because nodes keep the image of a tag
# that they know, and a Deployment would keep its pods.
name_images() {
  local inputs
  inputs=$(build_inputs | git hash-object --stdin)
  version=$(sed -n 's/^appVersion: //p' charts/quorate/Chart.yaml)
  tag=$version-clone-${commit:0:8}-${inputs:0:8}
  case $registry in
    docker.io/*) prefix=quorate- ;; # Docker Hub has no nested repositories.
    *) prefix=quorate/quorate- ;;
  esac
}

repository_of() { # PART
  echo "${registry:-docker.io}/$prefix$1"
}

image_of() { # PART
  echo "$(repository_of "$1"):$tag"
}

install_plugin() { # [PROGRAM…] to compile in the same run of cargo
  if links_statically; then
    hack/release/static.sh kubectl-quorate "$@" >/dev/null
    mkdir -p "$PLUGIN_ROOT/bin"
    install target/images/programs/kubectl-quorate "$PLUGIN"
  else
    cargo install --locked --force --path cli --profile "$PROFILE" --root "$PLUGIN_ROOT"
  fi
  [ "$(command -v kubectl-quorate)" -ef "$PLUGIN" ] ||
    echo "Put $PLUGIN_ROOT/bin first on your PATH, so that kubectl finds the new plugin." >&2
}

build_all() {
  local part build=("$builder" build)
  if [ "$builder" = cargo ]; then
    install_plugin quorate-operator quorate-sidecar images
    target/images/programs/images "$(image_of operator)" "$(image_of sidecar)" >/dev/null
    return
  fi
  install_plugin
  case $builder in
    # Some of Docker's builders would otherwise leave the image in their own cache.
    docker) build+=(--load) ;;
    # Podman 4.3 gets its own platform wrong when it builds for another one.
    podman) build+=(--build-arg "BUILDPLATFORM=linux/$(podman info --format '{{.Host.Arch}}')") ;;
  esac
  for part in operator sidecar; do
    "${build[@]}" --file hack/install/Containerfile --platform "linux/$architecture" --target "$part" \
      --tag "$(image_of "$part")" --build-arg "PROFILE=$PROFILE" --build-arg "VERSION=$version" \
      --build-arg "REVISION=$commit" .
  done
}
