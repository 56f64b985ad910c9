# Signs users in to the shared dashboard with the OpenID provider that your API server trusts (docs/reference/dashboard.md).
# Apply it in redrive-system, point the Ingress or Gateway for redrive.example.com at its Service, and install the chart with:
#   dashboard: {enabled: true, hosts: [redrive.example.com]}
# The Secret redrive-login needs the keys OAUTH2_PROXY_CLIENT_SECRET and OAUTH2_PROXY_COOKIE_SECRET (32 random characters).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redrive-login
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: redrive-login}
  template:
    metadata:
      labels: {app.kubernetes.io/name: redrive-login}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: oauth2-proxy
        image: quay.io/oauth2-proxy/oauth2-proxy:v7.15.1
        args:
        - --http-address=:4180
        - --upstream=http://redrive-dashboard.redrive-system
        - --redirect-url=https://redrive.example.com/oauth2/callback
        - --provider=oidc
        - --oidc-issuer-url=https://sso.example/realms/company
        # The API server must accept this client ID as the audience of a token.
        - --client-id=kubernetes
        # offline_access asks for a refresh token. If RBAC binds groups, add the scope groups. A new Keycloak realm has no such
        # scope and answers invalid_scope, so first create it there, with a Group Membership mapper, and assign it to the client.
        - --scope=openid email profile offline_access
        - --code-challenge-method=S256
        # Anyone may sign in, because RBAC decides what they can see and do.
        - --email-domain=*
        - --skip-provider-button
        # Sends the ID token to the dashboard. Without this, it asks users to paste one.
        - --pass-authorization-header
        # Must be shorter than the ID token's lifetime. Without this, the proxy keeps sending an expired token.
        - --cookie-refresh=4m
        envFrom:
        - secretRef: {name: redrive-login}
        ports:
        - {name: http, containerPort: 4180}
        readinessProbe:
          httpGet: {path: /ping, port: http}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: redrive-login
spec:
  selector: {app.kubernetes.io/name: redrive-login}
  ports:
  - {name: http, port: 80, targetPort: http}
