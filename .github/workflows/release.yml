# Publishes the version that a tag such as v1.2.3 names. docs/design/releasing.md lists the settings that the repository needs.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

concurrency: release

jobs:
  version:
    runs-on: ubuntu-latest
    outputs:
      version: ${{ steps.read.outputs.version }}
      channel: ${{ steps.read.outputs.channel }}
    steps:
      - uses: actions/checkout@v5
      - name: Check that all parts have the version of the tag
        id: read
        env:
          REGISTRY: ${{ vars.REGISTRY }}
        run: |
          set -x
          : "${REGISTRY:?set this variable in the settings of the repository}"
          version=${GITHUB_REF_NAME#v}
          test "$(npm pkg get version)" = "\"$version\""
          grep -Fx "version: $version" examples/deploy/kubernetes/Chart.yaml
          grep -Fx "appVersion: $version" examples/deploy/kubernetes/Chart.yaml
          grep -Fx "version = \"${version/-rc./rc}\"" examples/python/pyproject.toml
          if [[ $version == *-* ]]; then channel=next; else channel=latest; fi
          printf 'version=%s\nchannel=%s\n' "$version" "$channel" >>"$GITHUB_OUTPUT"

  ci:
    needs: version
    uses: ./.github/workflows/ci.yml

  # npm and PyPI accept a version only once, so they wait for the image, which can be pushed again.
  npm:
    needs: [version, image-and-chart]
    runs-on: ubuntu-latest
    environment: release
    permissions:
      contents: read
      id-token: write
    env:
      CHANNEL: ${{ needs.version.outputs.channel }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci --ignore-scripts
      - name: Name the repository, which provenance requires
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm publish --provenance --access public --tag "$CHANNEL"

  image-and-chart:
    needs: [version, ci]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    environment: release
    permissions:
      contents: read
      packages: write
    env:
      REGISTRY: ${{ vars.REGISTRY }}
      VERSION: ${{ needs.version.outputs.version }}
    steps:
      - uses: actions/checkout@v5
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: azure/setup-helm@v4
      - name: Log in
        env:
          LOGIN: ${{ vars.REGISTRY_USER || github.actor }}
          TOKEN: ${{ secrets.REGISTRY_TOKEN || github.token }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$LOGIN" --password-stdin <<<"$TOKEN"
          helm registry login "${REGISTRY%%/*}" --username "$LOGIN" --password-stdin <<<"$TOKEN"
      - uses: docker/build-push-action@v7
        with:
          context: .
          file: examples/deploy/Dockerfile
          platforms: linux/amd64,linux/arm64
          push: true
          labels: org.opencontainers.image.source=${{ github.server_url }}/${{ github.repository }}
          tags: |
            ${{ env.REGISTRY }}/halod:${{ env.VERSION }}
            ${{ env.REGISTRY }}/halod:${{ needs.version.outputs.channel }}
      - name: Pack the chart, with the published image as its default
        run: |
          sed -i "s|^  repository: halod|  repository: $REGISTRY/halod|" examples/deploy/kubernetes/values.yaml
          grep -F "repository: $REGISTRY/halod" examples/deploy/kubernetes/values.yaml
          helm package examples/deploy/kubernetes --destination dist/chart
      - run: helm push "dist/chart/halod-$VERSION.tgz" "oci://$REGISTRY/charts"

  python:
    needs: image-and-chart
    runs-on: ubuntu-latest
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - run: pipx run build --outdir dist/python examples/python
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: dist/python

  site:
    needs: [npm, image-and-chart, python]
    runs-on: ubuntu-latest
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    permissions:
      contents: read
      pages: write
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/configure-pages@v6
        id: pages
      - run: npm ci && npm run site
        env:
          SITE_BASE: ${{ steps.pages.outputs.base_path }}/
      - uses: actions/upload-pages-artifact@v5
        with:
          path: dist/site
      - uses: actions/deploy-pages@v5
        id: deploy
