name: Maven
description: Puts Maven 3.10 on the PATH, because a runner may come with an older one. Needs a JDK.
runs:
  using: composite
  steps:
  - shell: bash
    env: {VERSION: 3.10.3}
    run: |
      hack/maven.sh org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
        "-Dartifact=org.apache.maven:apache-maven:$VERSION:tar.gz:bin" "-DoutputDirectory=$RUNNER_TEMP"
      tar -xf "$RUNNER_TEMP/apache-maven-$VERSION-bin.tar.gz" -C "$RUNNER_TEMP"
      echo "$RUNNER_TEMP/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
